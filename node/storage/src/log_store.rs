//! Implements openraft's `RaftLogStorage` and `RaftLogReader` on the log.
//!
//! `append` returns once the entries are readable from the ring; its callback runs after the fdatasync. Votes,
//! truncations and purges queue after appends and return once durable. `save_committed` only updates memory and the
//! next frame persists it, so the disk never has a committed id without its entries.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::{Stream, TryStreamExt};
use host::thread::{self, JoinHandle};
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend};
use tokio::sync::watch;

use super::background::{OnPanic, blocking};
use super::identity::StoreDir;
use super::log::budget::Budget;
use super::log::disk::{Disk, SystemDisk};
use super::log::erasure::{CHUNK_SECTORS, Chunk};
use super::log::growth::GrowthError;
use super::log::queue::{Done, Item, QueuedEntry, Shared, State};
use super::log::read::read_plan;
use super::log::recovery::Recovered;
use super::log::sector::SECTOR_BYTES;
use super::log::segment::Segments;
use super::log::writer::{OnDisk, Writer};
use super::log::{FatalHook, LogError, LogHooks};
use super::pacing::pace;
use super::types::{Entry, LogId, TypeConfig, Vote};
use super::watchdog::{Call, Watchdog};
use limits::{
    APPEND_BYTES_MAX, BufferPlan, FREE_BYTES_MIN, LOG_HIGH_WATER_PERCENT, LOG_MARK_MS,
    LOG_QUIET_MS, PAYLOAD_FILE_BYTES,
};
use state::model::Feature;

#[derive(Debug, Clone, Copy)]
pub struct LogOptions {
    /// Bytes of recent entries kept in memory. Appends wait while as many are not flushed.
    pub ring_bytes_max: usize,
    /// Idle time after which an empty frame advances `synced_to`.
    pub quiet: Duration,
    /// Interval at which the last frame is recorded in the mark file under load.
    pub mark_every: Duration,
}

impl Default for LogOptions {
    fn default() -> LogOptions {
        LogOptions {
            ring_bytes_max: BufferPlan::default().log_ring_bytes,
            quiet: Duration::from_millis(LOG_QUIET_MS),
            mark_every: Duration::from_millis(LOG_MARK_MS),
        }
    }
}

/// How much of the log's reserved space is in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogDisk {
    pub budget_bytes: u64,
    /// The part of the budget that entries may fill. The last segment is kept for votes and purges.
    pub usable_bytes: u64,
    pub used_bytes: u64,
    /// Free bytes of the file system, not counting the reserved log.
    pub filesystem_free_bytes: u64,
}

impl LogDisk {
    /// Whether the log is nearly full.
    pub fn is_high(&self) -> bool {
        self.used_bytes * 100 >= self.usable_bytes * LOG_HIGH_WATER_PERCENT
    }

    /// The high-water mark: the free space for spilled payloads, and for a snapshot that outgrows its reservation. With
    /// less, creates are rejected.
    pub fn free_bytes_needed(&self, state: &state::State) -> u64 {
        let mut needed = state.payload_bytes() / 5 * 4;
        if state.feature_level().has(Feature::Checkpoints) {
            // A checkpoint writes only the payloads in the log, and must be able to compact a file.
            needed = needed.min(self.used_bytes + PAYLOAD_FILE_BYTES);
        }
        FREE_BYTES_MIN + needed
    }

    pub fn has_space_for(&self, state: &state::State) -> bool {
        self.filesystem_free_bytes >= self.free_bytes_needed(state)
    }
}

#[derive(Clone)]
pub struct LogStore<D: Disk = SystemDisk> {
    owner: Arc<Owner<D>>,
    /// See `for_engine`.
    is_for_engine: bool,
}

struct Owner<D: Disk> {
    shared: Arc<Shared>,
    segments: Arc<Segments<D>>,
    on_disk: OnDisk,
    budget: Arc<Budget>,
    fatal: FatalHook,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl<D: Disk> Owner<D> {
    fn close(&self) {
        self.shared.close();
        let thread = self.thread.lock().expect("closing does not panic").take();
        if let Some(thread) = thread {
            // A panic of the writer was already reported, and its callers got an error.
            drop(thread.join());
        }
    }
}

impl<D: Disk> Drop for Owner<D> {
    fn drop(&mut self) {
        self.close();
    }
}

impl<D: Disk> LogStore<D> {
    /// Starts the writer on a recovered log.
    pub fn start(
        recovered: Recovered<D>,
        options: LogOptions,
        hooks: LogHooks,
    ) -> io::Result<LogStore<D>> {
        let segments = recovered.segments.clone();
        let shared = Shared::new(recovered, options.ring_bytes_max, options.quiet);
        let shared = Arc::new(shared);
        let fatal = hooks.fatal.clone();
        let (ended, end) = (shared.clone(), fatal.clone());
        let guard = OnPanic(move || {
            let reason = "the log writer panicked";
            end("log writer", &io::Error::other(reason));
            ended.fail(reason);
        });
        let (writer, on_disk) =
            Writer::new(shared.clone(), segments.clone(), hooks, options.mark_every);
        let thread = thread::spawn("log-writer", move || {
            let _guard = guard;
            writer.run()
        })?;
        let measured = segments.clone();
        let budget = Arc::new(Budget::new(shared.clone(), move || measured.geometry()));
        let owner = Owner {
            shared,
            segments,
            on_disk,
            budget,
            fatal,
            thread: Mutex::new(Some(thread)),
        };
        Ok(LogStore {
            owner: Arc::new(owner),
            is_for_engine: false,
        })
    }

    /// Returns the log to start openraft with, which differs in three ways.
    ///
    /// It hides the committed id. openraft applies all entries it knows to be committed before it votes or stops, which
    /// can block forever on a full disk. So it learns the commit index from the leader instead, and applies the entries
    /// while running.
    ///
    /// It streams placeholders instead of entries, because openraft collects that stream in memory, even if it is the
    /// whole log. The state machine reads the entries itself.
    ///
    /// A purge of applied entries returns once it is queued, because the engine sends no heartbeats while it waits.
    pub(super) fn for_engine(self) -> LogStore<D> {
        LogStore {
            is_for_engine: true,
            ..self
        }
    }

    /// Drains the queue, advances `synced_to` and the committed id, and stops the writer. Blocks until the last flush.
    /// Later calls fail.
    pub fn close(&self) {
        self.owner.close();
    }

    pub fn disk(&self) -> io::Result<LogDisk> {
        let geometry = self.owner.segments.geometry();
        Ok(LogDisk {
            budget_bytes: geometry.budget_bytes(),
            usable_bytes: geometry.usable_bytes(),
            used_bytes: self.owner.shared.lock().head.used_bytes(geometry),
            filesystem_free_bytes: self.owner.segments.filesystem_free_bytes()?,
        })
    }

    /// Returns the size on disk of the log from this entry to its end, which is what a restart from a snapshot reads.
    pub fn bytes_from(&self, index: u64) -> u64 {
        let geometry = self.owner.segments.geometry();
        self.owner.shared.lock().bytes_from(index, geometry)
    }

    /// Returns the first index from which the rest of the log takes at most this many bytes on disk.
    pub fn index_within(&self, bytes: u64) -> u64 {
        let geometry = self.owner.segments.geometry();
        self.owner.shared.lock().index_within(bytes, geometry)
    }

    /// Returns the id of the last entry, flushed or not. If the log is empty, returns the purge point.
    pub fn last(&self) -> Option<LogId> {
        self.owner.shared.lock().range.last
    }

    /// Whether the store is new, or was restored and has appended nothing since. Erasure empties a log too, but only
    /// after it has left the first segment.
    pub fn is_unused(&self) -> bool {
        let state = self.owner.shared.lock();
        state.range.is_empty() && state.head.generation == 1
    }

    /// The generations of the segments in use.
    pub fn generations(&self) -> Range<u32> {
        let head = self.owner.shared.lock().head;
        head.oldest..head.generation + 1
    }

    /// Starts a new segment, so that a purge of all present entries frees theirs. Does nothing if that would make the
    /// log more than half full.
    pub async fn end_segment(&self) -> io::Result<()> {
        if !self.owner.shared.lock().has_entries_in_head() {
            return Ok(());
        }
        self.change(|_, done| Item::EndSegment(done)).await
    }

    /// Overwrites what is left of these generations, except those in use. Returns the first one that remains.
    pub async fn erase(&self, generations: Range<u32>) -> io::Result<u32> {
        let geometry = self.owner.segments.geometry();
        let end = generations.end.min(self.generations().start);
        // Earlier generations were in the same files.
        let start = generations
            .start
            .max(end.saturating_sub(geometry.segments))
            .max(1);
        for generation in start..end {
            for sector in (0..geometry.sectors()).step_by(CHUNK_SECTORS) {
                let (chunk, segments) = (Chunk { generation, sector }, self.owner.segments.clone());
                let stale = blocking(move || {
                    pace(CHUNK_SECTORS * SECTOR_BYTES);
                    chunk.stale_sectors(&segments)
                });
                if !stale.await?.is_empty() {
                    self.change(|_, done| Item::Erase(chunk, done)).await?;
                }
            }
        }
        Ok(end)
    }

    /// Lengthens the log to at most `budget_bytes`, and records that in the stamp. After an error, it keeps its size.
    /// Calls must not overlap.
    pub async fn grow(&self, home: &StoreDir, budget_bytes: u64) -> io::Result<()> {
        let (segments, fatal) = (self.owner.segments.clone(), self.owner.fatal.clone());
        let (to, home) = (segments.geometry().grown_to(budget_bytes), home.clone());
        blocking(
            move || match segments.grow(to, || home.mark_log_grown(to)) {
                Ok(()) => Ok(()),
                Err(GrowthError::NotReserved(error)) => Err(error),
                Err(GrowthError::NotDurable(error)) => {
                    fatal("log growth", &error);
                    Err(error)
                }
            },
        )
        .await
    }

    /// If the previous process stopped during `grow`, frees what that reserved and returns true.
    pub async fn abandon_growth(&self) -> io::Result<bool> {
        let segments = self.owner.segments.clone();
        if !segments.has_unfinished_growth() {
            return Ok(false);
        }
        blocking(move || segments.trim().map(|()| true)).await
    }

    /// Whether entries were purged. Only a snapshot still has their effects.
    pub fn is_purged(&self) -> bool {
        self.owner.shared.lock().range.purged.is_some()
    }

    /// Waits until everything up to this entry is durable. Fails if the writer stops first.
    pub async fn flushed(&self, log_id: LogId) -> io::Result<()> {
        // Whole ids are compared, because an entry that replaces a truncated one has a higher term.
        let mut last = self.owner.on_disk.last.clone();
        match last.wait_for(|last| *last >= Some(log_id)).await {
            Ok(_) => Ok(()),
            Err(_) => Err(io::Error::other("the log writer has stopped")),
        }
    }

    /// Watches the percentage of the log's usable space that is in use.
    pub fn watch_used_percent(&self) -> watch::Receiver<u64> {
        self.owner.on_disk.used_percent.clone()
    }

    pub fn budget(&self) -> &Arc<Budget> {
        &self.owner.budget
    }

    pub fn watchdog(&self) -> &Arc<Watchdog> {
        &self.owner.shared.watchdog
    }

    async fn change(&self, make: impl FnOnce(&mut State, Done) -> Item) -> io::Result<()> {
        let on_disk = self.owner.shared.change(make)?;
        on_disk
            .await
            .map_err(|_| io::Error::other("the log writer has stopped"))?
    }

    /// Returns the entries of the range that are still in the log, up to `bytes_max` but at least one.
    pub async fn entries(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        loop {
            let plan = self.owner.shared.lock().plan(range.clone(), bytes_max);
            let plan = plan.map_err(invalid_data)?;
            if plan.spans.is_empty() {
                return Ok(plan.recent);
            }
            let (start, segments) = (plan.start, self.owner.segments.clone());
            let watchdog = self.watchdog().clone();
            let read = thread::spawn_blocking(move || {
                let _timer = watchdog.time(Call::Read);
                read_plan(&segments, plan, bytes_max)
            });
            let error = match read.await.map_err(io::Error::other)? {
                Ok(entries) => return Ok(entries),
                Err(error) => invalid_data(error),
            };
            // A purge during the read may have recycled the segment. Then the rest is read again.
            // Otherwise the log is damaged.
            if self.owner.shared.lock().range.first <= start {
                (self.owner.fatal)("log read", &error);
                return Err(error);
            }
        }
    }
}

fn invalid_data(error: LogError) -> io::Error {
    match error {
        LogError::Io(error) => error,
        LogError::Damage(reason) => io::Error::new(io::ErrorKind::InvalidData, reason),
    }
}

/// Drops the commands. A membership stays, because openraft returns it to the caller that proposed it.
fn placeholder(mut entry: Entry) -> Entry {
    if let EntryPayload::Normal(_) = entry.payload {
        entry.payload = EntryPayload::Blank;
    }
    entry
}

fn half_open(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

impl<D: Disk> RaftLogReader<TypeConfig> for LogStore<D> {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<Entry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.entries(half_open(&range), usize::MAX).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.entries(start..end, APPEND_BYTES_MAX).await
    }

    /// Reads in chunks, so that a long replay is never in memory all at once.
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (log, mut range) = (self.clone(), half_open(&range));
        let is_for_engine = self.is_for_engine;
        if is_for_engine {
            // openraft needs the last entry, and those that a caller may be waiting for.
            let appended_from = self.owner.shared.lock().appended_from;
            let last = range.end.saturating_sub(1);
            range.start = range.start.max(appended_from.min(last));
        }
        let pieces = futures::stream::try_unfold(range, move |range| {
            let log = log.clone();
            async move {
                let entries = log.entries(range.clone(), APPEND_BYTES_MAX).await?;
                let next = entries.last().map(|last| last.log_id.index + 1..range.end);
                Ok::<_, io::Error>(
                    next.map(|next| (futures::stream::iter(entries.into_iter().map(Ok)), next)),
                )
            }
        });
        let entries = pieces.try_flatten();
        entries.map_ok(move |entry| match is_for_engine {
            true => placeholder(entry),
            false => entry,
        })
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.owner.shared.lock().vote)
    }
}

impl<D: Disk> RaftLogStorage<TypeConfig> for LogStore<D> {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let range = self.owner.shared.lock().range;
        Ok(LogState {
            last_purged_log_id: range.purged,
            last_log_id: range.last,
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let vote = *vote;
        self.change(move |_, done| Item::Vote(vote, done)).await
    }

    /// The committed id never decreases, although openraft reports a lower one while it catches up after a restart.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let mut state = self.owner.shared.lock();
        state.committed = state.committed.max(committed);
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        if self.is_for_engine {
            return Ok(None);
        }
        let state = self.owner.shared.lock();
        Ok(state.committed.min(state.range.last))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let queued: Vec<QueuedEntry> = entries.iter().map(QueuedEntry::new).collect();
        let bytes_max = self.owner.segments.geometry().entry_bytes_max();
        if let Some(large) = queued.iter().find(|entry| entry.bytes() > bytes_max) {
            let (id, bytes) = (large.id, large.bytes());
            let reason = format!("entry {id} has {bytes} bytes, more than {bytes_max}");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
        }
        let mut append = Some((entries, queued, callback));
        while let Some((entries, queued, callback)) = append {
            let room = self.owner.shared.room.notified();
            tokio::pin!(room);
            room.as_mut().enable();
            append = self.owner.shared.try_append(entries, queued, callback)?;
            if append.is_some() {
                room.await;
            }
        }
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        self.change(move |state, done| {
            state.truncate(last_log_id);
            Item::Truncate(last_log_id, done)
        })
        .await
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        let purge = move |state: &mut State, done| {
            state.purge(log_id);
            Item::Purge(log_id, done)
        };
        // A purge beyond the log's end completes the install of a snapshot.
        match self.is_for_engine && Some(log_id) <= self.last() {
            true => self.owner.shared.change(purge).map(drop),
            false => self.change(purge).await,
        }
    }
}
