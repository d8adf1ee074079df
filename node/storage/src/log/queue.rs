//! The state that callers share with the writer: the queue, the ring of recent entries, and the log's
//! current range.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use host::thread::Condvar;
use tokio::sync::{Notify, oneshot};

use super::disk::Disk;
use super::erasure::Chunk;
use super::index::{FramePosition, Index, LogRange};
use super::recovery::{Head, Recovered};
use super::{Geometry, LogError};
use crate::codec::{ENTRY_HEAD_BYTES, entry_parts};
use crate::types::{Entry, LogId, TypeConfig, Vote};
use crate::watchdog::Watchdog;

const NO_PANIC: &str = "the log state lock is not poisoned";

type Flushed = openraft::storage::IOFlushed<TypeConfig>;
pub type Done = oneshot::Sender<io::Result<()>>;

/// An append that is waiting for space in the queue.
type Append = (Vec<Entry>, Vec<QueuedEntry>, Flushed);

/// An entry, encoded for its frame.
pub struct QueuedEntry {
    pub id: LogId,
    pub head: [u8; ENTRY_HEAD_BYTES],
    pub body: Bytes,
}

impl QueuedEntry {
    pub fn new(entry: &Entry) -> QueuedEntry {
        let (head, body) = entry_parts(entry);
        QueuedEntry {
            id: entry.log_id,
            head,
            body,
        }
    }

    pub fn bytes(&self) -> usize {
        ENTRY_HEAD_BYTES + self.body.len()
    }
}

pub enum Item {
    Entry(QueuedEntry),
    /// Notified once all entries queued before it are durable.
    Flushed(Flushed),
    Vote(Vote, Done),
    Truncate(Option<LogId>, Done),
    Purge(LogId, Done),
    /// Starts the next segment early, if the log has room.
    EndSegment(Done),
    Erase(Chunk, Done),
}

/// The contents of the next frame: at most one truncation and one purge, which come before the entries.
#[derive(Default)]
pub struct Batch {
    pub entries: Vec<QueuedEntry>,
    pub entry_bytes: usize,
    pub vote: Option<Vote>,
    pub truncate: Option<Option<LogId>>,
    pub purge: Option<LogId>,
    pub ends_segment: bool,
    /// Erased before the frame is written.
    pub stale: Vec<Chunk>,
    pub committed: Option<LogId>,
    flushed: Vec<Flushed>,
    done: Vec<Done>,
}

impl Batch {
    /// Whether the frame only advances `synced_to` and the committed id.
    pub fn is_carry(&self) -> bool {
        self.entries.is_empty()
            && self.vote.is_none()
            && self.truncate.is_none()
            && self.purge.is_none()
    }

    /// Notifies all callers that are waiting for this frame.
    pub fn notify(&mut self, outcome: impl Fn() -> io::Result<()>) {
        for flushed in self.flushed.drain(..) {
            flushed.io_completed(outcome());
        }
        for done in self.done.drain(..) {
            // The send fails if the caller stopped waiting.
            drop(done.send(outcome()));
        }
    }

    /// Takes as many items from the queue as fit in one frame, in order.
    fn take(queue: &mut VecDeque<Item>, room_bytes: usize) -> Batch {
        let mut batch = Batch::default();
        while let Some(item) = queue.pop_front() {
            match item {
                Item::Entry(entry)
                    if batch.entries.is_empty()
                        || batch.entry_bytes + entry.bytes() <= room_bytes =>
                {
                    batch.entry_bytes += entry.bytes();
                    batch.entries.push(entry);
                }
                Item::Flushed(flushed) => batch.flushed.push(flushed),
                Item::Vote(vote, done) => {
                    batch.vote = Some(vote);
                    batch.done.push(done);
                }
                Item::Truncate(to, done)
                    if batch.entries.is_empty()
                        && batch.truncate.is_none()
                        && batch.purge.is_none() =>
                {
                    batch.truncate = Some(to);
                    batch.done.push(done);
                }
                Item::Purge(to, done) if batch.entries.is_empty() && batch.purge.is_none() => {
                    batch.purge = Some(to);
                    batch.done.push(done);
                }
                Item::EndSegment(done) => {
                    batch.ends_segment = true;
                    batch.done.push(done);
                }
                Item::Erase(chunk, done) => {
                    batch.stale.push(chunk);
                    batch.done.push(done);
                }
                full => {
                    queue.push_front(full);
                    break;
                }
            }
        }
        batch
    }
}

enum Phase {
    Open,
    Closing,
    Failed(String),
}

pub struct State {
    /// The range of all appended entries, including those not flushed yet.
    pub range: LogRange,
    /// The lowest index appended since the log was opened, or `u64::MAX`.
    pub appended_from: u64,
    /// The last durable vote.
    pub vote: Option<Vote>,
    pub committed: Option<LogId>,
    committed_written: Option<LogId>,
    ring: VecDeque<Entry>,
    ring_bytes: usize,
    queue: VecDeque<Item>,
    /// Bytes of entries that are not yet durable.
    pub waiting_bytes: usize,
    index: Index,
    pub head: Head,
    phase: Phase,
}

/// Where the requested entries are: first in the files, then in memory.
pub struct ReadPlan {
    pub start: u64,
    pub spans: Vec<(FramePosition, Range<u64>)>,
    pub recent: Vec<Entry>,
}

pub struct Shared {
    state: Mutex<State>,
    work: Condvar,
    pub room: Notify,
    pub watchdog: Arc<Watchdog>,
    ring_bytes_max: usize,
    quiet: Duration,
}

fn ring_entry_bytes(entry: &Entry) -> usize {
    let payload = match &entry.payload {
        openraft::EntryPayload::Normal(bytes) => bytes.0.len(),
        _ => 0,
    };
    std::mem::size_of::<Entry>() + payload
}

impl Shared {
    pub fn new<D: Disk>(log: Recovered<D>, ring_bytes_max: usize, quiet: Duration) -> Shared {
        let state = State {
            range: log.range,
            appended_from: u64::MAX,
            vote: log.vote,
            committed: log.committed,
            committed_written: log.committed,
            ring: VecDeque::new(),
            ring_bytes: 0,
            queue: VecDeque::new(),
            waiting_bytes: 0,
            index: log.index,
            head: log.head,
            phase: Phase::Open,
        };
        Shared {
            state: Mutex::new(state),
            work: Condvar::default(),
            room: Notify::new(),
            watchdog: log.segments.watchdog(),
            ring_bytes_max,
            quiet,
        }
    }

    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect(NO_PANIC)
    }

    /// Queues entries, or returns them to the caller if too many bytes are already queued.
    pub fn try_append(
        &self,
        entries: Vec<Entry>,
        queued: Vec<QueuedEntry>,
        flushed: Flushed,
    ) -> io::Result<Option<Append>> {
        let mut guard = self.lock();
        let state = &mut *guard;
        state.check_open()?;
        if state.waiting_bytes > self.ring_bytes_max {
            return Ok(Some((entries, queued, flushed)));
        }
        for (entry, queued) in entries.into_iter().zip(queued) {
            if !state.range.follows(entry.log_id.index) {
                let (id, last) = (entry.log_id, state.range.last);
                let reason = format!("entry {id} does not follow {last:?}");
                return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
            }
            state.range.append(entry.log_id);
            state.appended_from = state.appended_from.min(entry.log_id.index);
            state.waiting_bytes += queued.bytes();
            state.ring_bytes += ring_entry_bytes(&entry);
            state.ring.push_back(entry);
            state.queue.push_back(Item::Entry(queued));
        }
        state.queue.push_back(Item::Flushed(flushed));
        drop(guard);
        self.work.notify_one();
        Ok(None)
    }

    /// Queues a change. The receiver resolves once it is durable.
    pub fn change(
        &self,
        make: impl FnOnce(&mut State, Done) -> Item,
    ) -> io::Result<oneshot::Receiver<io::Result<()>>> {
        let (done, on_disk) = oneshot::channel();
        let mut guard = self.lock();
        let state = &mut *guard;
        state.check_open()?;
        let item = make(state, done);
        state.queue.push_back(item);
        drop(guard);
        self.work.notify_one();
        Ok(on_disk)
    }

    /// Waits for the contents of the next frame, or returns `None` once the log is closed. `left_bytes` fit in the
    /// current segment, `whole_bytes` in an empty one.
    pub fn next_batch(
        &self,
        left_bytes: usize,
        whole_bytes: usize,
        mut is_carried: bool,
    ) -> Option<Batch> {
        let mut state = self.lock();
        while state.queue.is_empty() {
            is_carried = is_carried && state.committed == state.committed_written;
            match state.phase {
                Phase::Open => {
                    let timeout = (!is_carried).then_some(self.quiet);
                    let timed_out;
                    (state, timed_out) = self.work.wait(&self.state, state, timeout);
                    if timed_out && state.queue.is_empty() {
                        break;
                    }
                }
                Phase::Closing if !is_carried => break,
                _ => return None,
            }
        }
        let first_entry = state.queue.iter().find_map(|item| match item {
            Item::Entry(entry) => Some(entry.bytes()),
            _ => None,
        });
        let fits_here = first_entry.is_none_or(|bytes| bytes <= left_bytes);
        let room_bytes = if fits_here { left_bytes } else { whole_bytes };
        let mut batch = Batch::take(&mut state.queue, room_bytes);
        batch.committed = state.committed;
        Some(batch)
    }

    pub fn is_idle(&self) -> bool {
        self.lock().queue.is_empty()
    }

    pub fn enter_segment(&self, generation: u32) {
        self.lock().index.enter_segment(generation);
    }

    /// Drops truncated and purged entries from the index. Returns the oldest segment still needed.
    pub fn drop_before(&self, truncated_next: Option<u64>, purged: Option<LogId>) -> u32 {
        let mut state = self.lock();
        if let Some(next) = truncated_next {
            state.index.truncate(next);
        }
        state.index.purge(purged)
    }

    /// Indexes a durable frame and notifies its waiters.
    pub fn flushed(
        &self,
        batch: &mut Batch,
        position: FramePosition,
        head: &Head,
        vote: Option<Vote>,
    ) {
        let mut guard = self.lock();
        let state = &mut *guard;
        if let (Some(first), Some(last)) = (batch.entries.first(), batch.entries.last()) {
            state
                .index
                .add_entries(position, first.id.index, last.id.index);
            state.waiting_bytes -= batch.entry_bytes;
            // Whole ids are compared, because an entry that replaced a truncated one has a higher term and may
            // not be flushed.
            while state.ring_bytes > self.ring_bytes_max
                && let Some(evicted) = state.ring.pop_front_if(|entry| entry.log_id <= last.id)
            {
                state.ring_bytes -= ring_entry_bytes(&evicted);
            }
        }
        state.head = *head;
        state.vote = vote;
        state.committed_written = batch.committed;
        drop(guard);
        if !batch.entries.is_empty() {
            self.room.notify_waiters();
        }
        batch.notify(|| Ok(()));
    }

    /// Fails all queued and future calls.
    pub fn fail(&self, reason: &str) {
        let mut state = self.lock();
        state.phase = Phase::Failed(reason.into());
        let queue = std::mem::take(&mut state.queue);
        drop(state);
        self.room.notify_waiters();
        for item in queue {
            if let Item::Flushed(flushed) = item {
                flushed.io_completed(Err(io::Error::other(reason.to_owned())));
            }
        }
    }

    /// Stops the writer once the queue is drained.
    pub fn close(&self) {
        let mut state = self.lock();
        if matches!(state.phase, Phase::Open) {
            state.phase = Phase::Closing;
        }
        drop(state);
        self.work.notify_one();
        self.room.notify_waiters();
    }
}

impl State {
    /// Returns the size on disk of the log from this entry to its end.
    pub fn bytes_from(&self, index: u64, geometry: Geometry) -> u64 {
        if index >= self.range.next() {
            return 0;
        }
        self.index.frame_before(index).map_or(0, |position| {
            self.head
                .bytes_since((position.generation, position.sector), geometry)
        })
    }

    /// Returns the first index from which the rest of the log takes at most this many bytes on disk.
    pub fn index_within(&self, bytes: u64, geometry: Geometry) -> u64 {
        let is_within = |position: FramePosition| {
            let since = (position.generation, position.sector);
            self.head.bytes_since(since, geometry) <= bytes
        };
        let next = || self.range.next();
        self.index.first_where(is_within).unwrap_or_else(next)
    }

    /// Whether the segment that is being written has ever held an entry.
    pub fn has_entries_in_head(&self) -> bool {
        self.index.has_entries_in_newest()
    }

    fn check_open(&self) -> io::Result<()> {
        match &self.phase {
            Phase::Open => Ok(()),
            Phase::Closing => Err(io::Error::other("the log is closed")),
            Phase::Failed(reason) => Err(io::Error::other(reason.clone())),
        }
    }

    /// Truncates what readers see. The frame with the truncation is written later.
    pub fn truncate(&mut self, to: Option<LogId>) {
        self.range.truncate(to);
        let next = self.range.next();
        while let Some(gone) = self.ring.pop_back_if(|entry| entry.log_id.index >= next) {
            self.ring_bytes -= ring_entry_bytes(&gone);
        }
    }

    pub fn purge(&mut self, to: LogId) {
        self.range.purge(to);
        let is_purged = |entry: &mut Entry| entry.log_id.index <= to.index;
        while let Some(gone) = self.ring.pop_front_if(is_purged) {
            self.ring_bytes -= ring_entry_bytes(&gone);
        }
    }

    /// Plans a read: spans of the files first, then entries from the ring.
    pub fn plan(&self, range: Range<u64>, bytes_max: usize) -> Result<ReadPlan, LogError> {
        let start = range.start.max(self.range.first);
        let end = range.end.min(self.range.next());
        let mut plan = ReadPlan {
            start,
            spans: Vec::new(),
            recent: Vec::new(),
        };
        // The ring holds all entries from its first one on.
        let oldest = self.ring.front();
        let ring_first = oldest.map_or(self.range.next(), |entry| entry.log_id.index);
        let mut at = start;
        while at < end.min(ring_first) {
            // All entries before the ring are flushed, so each has an anchor at or before it.
            let found = self.index.find(at, ring_first);
            let (anchor, span_end) = found
                .ok_or_else(|| LogError::damage(format!("entry {at} is not in the log index")))?;
            let span_end = span_end.min(end);
            plan.spans.push((anchor.position, at..span_end));
            at = span_end;
        }
        let mut bytes_left = bytes_max;
        let skip = at.saturating_sub(ring_first) as usize;
        let count = end.saturating_sub(at) as usize;
        for entry in self.ring.iter().skip(skip).take(count) {
            let bytes = ring_entry_bytes(entry);
            if !plan.recent.is_empty() && bytes > bytes_left {
                break;
            }
            bytes_left = bytes_left.saturating_sub(bytes);
            plan.recent.push(entry.clone());
        }
        Ok(plan)
    }
}
