//! The log writer thread. It group-commits: everything queued during one flush goes into the next frame.
//!
//! A frame is written and fsynced before it is acknowledged and before the next one starts. A failed write or fsync
//! exits the process without a retry (I6). When the log is idle, and periodically under load, the writer also records
//! the last acknowledged frame in the mark file.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use super::disk::Disk;
use super::frame::{HEADER_BYTES, Header};
use super::index::{FramePosition, LogRange};
use super::queue::{Batch, Shared};
use super::recovery::Head;
use super::sector::{FrameBuffer, SECTOR_BYTES, SECTOR_DATA_BYTES, sectors_for};
use super::segment::Segments;
use super::{Geometry, LogHooks};
use crate::pacing;
use crate::step::Step;
use crate::types::{LogId, Vote};
use crate::watchdog::{Call, SLOW_SYNC};
use limits::FRAME_BYTES_MAX;

const PAGE_SECTORS: usize = 8;
/// The smallest commit of ext4's journal has three pages.
const METADATA_SECTORS: f32 = 3.0 * PAGE_SECTORS as f32;
/// Zeros after a small frame go up to a multiple of this. With fewer, more frames would have to write metadata.
const ZEROS_AHEAD_SECTORS: usize = (256 << 10) / SECTOR_BYTES;
/// About how many recent frames make up the mean size.
const MEAN_FRAMES: f32 = 64.0;

/// Watch channels for the log's durable state. Both close when the writer stops.
pub struct OnDisk {
    /// The last durable entry.
    pub last: watch::Receiver<Option<LogId>>,
    /// Percentage of the log's usable space that is in use.
    pub used_percent: watch::Receiver<u64>,
}

pub struct Writer<D> {
    pub shared: Arc<Shared>,
    pub segments: Arc<Segments<D>>,
    pub head: Head,
    pub range: LogRange,
    pub vote: Option<Vote>,
    hooks: LogHooks,
    last: watch::Sender<Option<LogId>>,
    used_percent: watch::Sender<u64>,
    frame_sectors_mean: f32,
    /// Where the zeros end that were written ahead in the current segment.
    zeroed_sectors: usize,
    buffer: FrameBuffer,
    marked: Instant,
    mark_every: Duration,
}

/// Returns how many bytes of entries fit in a frame of this many sectors.
pub fn room_bytes(sectors: usize) -> usize {
    (sectors * SECTOR_DATA_BYTES)
        .min(FRAME_BYTES_MAX)
        .saturating_sub(HEADER_BYTES)
}

fn used_percent(head: &Head, geometry: Geometry) -> u64 {
    head.used_bytes(geometry) * 100 / geometry.usable_bytes()
}

type Failure = (&'static str, io::Error);

fn full() -> Failure {
    let error = io::Error::new(io::ErrorKind::StorageFull, "the log is full");
    ("log budget", error)
}

impl<D: Disk> Writer<D> {
    pub fn new(
        shared: Arc<Shared>,
        segments: Arc<Segments<D>>,
        hooks: LogHooks,
        mark_every: Duration,
    ) -> (Writer<D>, OnDisk) {
        let state = shared.lock();
        let (head, range, vote) = (state.head, state.range, state.vote);
        drop(state);
        let (last, last_seen) = watch::channel(range.last);
        let (used_percent, used_seen) = watch::channel(used_percent(&head, segments.geometry()));
        let writer = Writer {
            shared,
            segments,
            head,
            range,
            vote,
            hooks,
            last,
            used_percent,
            frame_sectors_mean: 0.0,
            zeroed_sectors: 0,
            buffer: FrameBuffer::default(),
            marked: Instant::now(),
            mark_every,
        };
        let on_disk = OnDisk {
            last: last_seen,
            used_percent: used_seen,
        };
        (writer, on_disk)
    }

    pub fn run(mut self) {
        loop {
            let sectors = self.segments.geometry().sectors();
            let (left, whole) = (room_bytes(sectors - self.head.sector), room_bytes(sectors));
            let Some(mut batch) = self.shared.next_batch(left, whole, self.head.is_carried) else {
                break;
            };
            if let Err((what, error)) = self.write(&mut batch) {
                (self.hooks.fatal)(what, &error);
                let reason = format!("{what}: {error}");
                self.shared.fail(&reason);
                batch.notify(|| Err(io::Error::other(reason.clone())));
                break;
            }
        }
    }

    fn write(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        let watchdog = self.shared.watchdog.clone();
        let timer = watchdog.time(Call::LogSync);
        let is_carried = batch.is_carry();
        let sectors = sectors_for(HEADER_BYTES + batch.entry_bytes);
        for chunk in &batch.stale {
            chunk
                .erase(&self.segments)
                .map_err(|e| ("log erasure", e))?;
        }
        let is_full = self.head.sector + sectors > self.segments.geometry().sectors();
        if is_full || batch.ends_segment && self.can_spare_segment() {
            self.roll()?;
        }
        // The last free segment is kept for frames without entries, so that a full log can still record
        // votes and purges.
        if self.free_segments() == 0 && !batch.entries.is_empty() {
            return Err(full());
        }
        let synced_to = self.range.last;
        if let Some(to) = batch.truncate {
            self.range.truncate(to);
        }
        batch.purge.into_iter().for_each(|to| self.range.purge(to));
        let oldest = self
            .shared
            .drop_before(batch.truncate.map(|_| self.range.next()), self.range.purged);
        self.vote = batch.vote.or(self.vote);
        let header = Header {
            body_bytes: batch.entry_bytes as u32,
            entries: batch.entries.len() as u32,
            previous_checksum: self.head.checksum,
            oldest,
            synced_to,
            vote: self.vote,
            committed: batch.committed,
            purged: self.range.purged,
            truncate: batch.truncate,
        };
        let position = FramePosition {
            generation: self.head.generation,
            sector: self.head.sector,
            sequence: self.head.sequence + 1,
        };
        self.buffer.clear(HEADER_BYTES);
        for entry in &batch.entries {
            self.buffer.put(&entry.head);
            self.buffer.put(&entry.body);
        }
        let (salt, header) = (self.segments.salt, header.encode());
        let (_, checksum) = self
            .buffer
            .seal(&header, salt, position.generation, position.sequence);
        let bytes = self.buffer.padded(self.sectors_to_write(sectors));
        let begun = Instant::now();
        let (generation, sector) = (position.generation, position.sector);
        let frame_bytes = bytes.len();
        self.segments
            .write_frame(generation, sector, bytes)
            .and_then(|()| self.zero_ahead(sectors))
            .map_err(|e| ("log write", e))?;
        let synced = self.segments.sync(Step::FrameSync, generation);
        synced.map_err(|e| ("log fsync", e))?;
        let took = begun.elapsed();
        pacing::note_log_sync(frame_bytes, took);
        if let Some(hook) = &self.hooks.wrote {
            hook(took);
        }
        self.frame_sectors_mean += (sectors as f32 - self.frame_sectors_mean) / MEAN_FRAMES;

        for entry in &batch.entries {
            self.range.append(entry.id);
        }
        self.head = Head {
            generation: position.generation,
            sector: position.sector + sectors,
            sequence: position.sequence,
            checksum,
            oldest,
            is_carried,
        };
        if let Some(hook) = self.hooks.first_frame.take() {
            hook().map_err(|e| ("identity", e))?;
        }
        if let (Some(hook), Some(to)) = (&self.hooks.purged, batch.purge) {
            hook(to).map_err(|e| ("purge", e))?;
        }
        drop(timer);
        self.shared.flushed(batch, position, &self.head, self.vote);
        self.last.send_replace(self.range.last);
        let used = used_percent(&self.head, self.segments.geometry());
        self.used_percent
            .send_if_modified(|before| std::mem::replace(before, used) != used);
        // On a slow disk, a mark would otherwise follow every frame and double its latency.
        let mark_every = self.mark_every * if took < SLOW_SYNC { 1 } else { 10 };
        if (is_carried && self.shared.is_idle()) || self.marked.elapsed() >= mark_every {
            let _timer = watchdog.time(Call::LogSync);
            self.mark().map_err(|e| ("log mark", e))?;
        }
        Ok(())
    }

    /// The kernel would have to read an old page before it could overwrite a part of it.
    fn sectors_to_write(&self, frame_sectors: usize) -> usize {
        if self.is_first_use(self.head.generation) {
            return frame_sectors;
        }
        let end = (self.head.sector + frame_sectors).next_multiple_of(PAGE_SECTORS);
        end.min(self.segments.geometry().sectors()) - self.head.sector
    }

    fn is_first_use(&self, generation: u32) -> bool {
        generation <= self.segments.geometry().segments
    }

    /// A sync of blocks that are only reserved also writes metadata. Zeros after a frame spare the next ones that, but
    /// write more than they save if frames are large. `format` has filled the first segment.
    fn zero_ahead(&mut self, frame_sectors: usize) -> io::Result<()> {
        let (generation, end) = (self.head.generation, self.head.sector + frame_sectors);
        let is_reserved =
            generation > 1 && self.is_first_use(generation) && end > self.zeroed_sectors;
        if !is_reserved || self.frame_sectors_mean.max(frame_sectors as f32) >= METADATA_SECTORS {
            return Ok(());
        }
        let ahead = end.next_multiple_of(ZEROS_AHEAD_SECTORS);
        self.zeroed_sectors = ahead.min(self.segments.geometry().sectors());
        let sectors = end..self.zeroed_sectors;
        self.segments.write_zeros(generation, sectors)
    }

    fn mark(&mut self) -> io::Result<()> {
        let (generation, sequence) = (self.head.generation, self.head.sequence);
        let salt = self.segments.salt;
        self.buffer.clear(1);
        let (bytes, _) = self.buffer.seal(&[1], salt, generation, sequence);
        self.segments.write_mark(sequence, bytes)?;
        self.marked = Instant::now();
        Ok(())
    }

    fn free_segments(&self) -> u32 {
        self.segments.geometry().segments - (self.head.generation - self.head.oldest + 1)
    }

    /// Whether the log stays at most half full if the rest of this segment is skipped.
    fn can_spare_segment(&self) -> bool {
        self.head.sector > 0 && 2 * self.free_segments() > self.segments.geometry().segments
    }

    fn roll(&mut self) -> Result<(), Failure> {
        if self.free_segments() == 0 {
            return Err(full());
        }
        self.head.generation += 1;
        self.head.sector = 0;
        self.zeroed_sectors = 0;
        self.shared.enter_segment(self.head.generation);
        Ok(())
    }
}
