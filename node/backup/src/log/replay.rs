//! Replays the shipped log after a backup, up to an index, a point in time or its end. The chain must start at the
//! backup's last entry and have no gap, and each segment must contain the hash of the previous one.

use std::collections::BTreeSet;

use super::prefetch::Prefetch;
use super::segment::Segment;
use super::ship::{End, not_continued, read, sizes};
use crate::error::Error;
use crate::layout::{Archive, BackupName};
use limits::{BACKUP_SEGMENT_BYTES_MAX, BACKUP_SEGMENTS_BESIDE_MAX, BACKUP_SEGMENTS_KNOWN_MAX};
use storage::codec::ENTRY_HEAD_BYTES;
use storage::snapshot::Position;
use storage::types::{Entry, wall_time_ms_of};

/// The recovery target: where a replay stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecoveryTarget {
    /// Up to the end of the log in the bucket.
    Latest,
    /// Up to and including this entry. It is an error if the log ends earlier.
    Index(u64),
    /// Up to the last entry proposed by this time, according to the leaders' clocks.
    WallTimeMs(u64),
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReplaySummary {
    pub last: Position,
    pub segments: u64,
    /// The highest time of the replayed entries; 0 if none has a time.
    pub wall_time_ms: u64,
    /// The replay reached the end of the log, so the target time may be later.
    pub is_end: bool,
    /// The first index of the next chain, if the log has a gap here.
    pub starts_chain: Option<u64>,
}

/// Passes every entry after the backup's last one to `each`, in order, with the first index of its segment. Only a
/// few segments are in memory at a time. An error names the object that is wrong or missing.
pub async fn replay(
    archive: &Archive,
    after: Position,
    target: RecoveryTarget,
    each: impl FnMut(u64, Entry) -> Result<(), Error>,
) -> Result<ReplaySummary, Error> {
    replay_by(&mut Cursor::new(archive, WINDOW), after, target, each).await
}

/// Replays all of the log. Also returns the first indexes of the newest segments that it has read or ruled out.
pub async fn replay_to_end(
    archive: &Archive,
    after: Position,
    each: impl FnMut(u64, Entry) -> Result<(), Error>,
) -> Result<(ReplaySummary, BTreeSet<u64>), Error> {
    let mut cursor = Cursor::new(archive, WINDOW);
    let reached = replay_by(&mut cursor, after, RecoveryTarget::Latest, each).await?;
    let known = cursor.visited.iter().copied().chain(cursor.unvisited());
    let newest = BTreeSet::from_iter(known).into_iter().rev();
    Ok((
        reached,
        newest.take(1 + BACKUP_SEGMENTS_BESIDE_MAX).collect(),
    ))
}

async fn replay_by(
    cursor: &mut Cursor<'_>,
    after: Position,
    target: RecoveryTarget,
    mut each: impl FnMut(u64, Entry) -> Result<(), Error>,
) -> Result<ReplaySummary, Error> {
    let archive = cursor.archive;
    let mut reached = ReplaySummary {
        last: after,
        ..ReplaySummary::default()
    };
    match target {
        RecoveryTarget::Index(index) if index < after.index => {
            let reason = format!("must be at least {}, where the backup ends", after.index);
            return Err(Error::invalid("index", reason));
        }
        RecoveryTarget::Index(index) if index == after.index => return Ok(reached),
        _ => {}
    }
    cursor.begin(after).await?;
    while let Some(segment) = cursor.step().await? {
        reached.segments += 1;
        let first_index = segment.head.first_index();
        let ours = |at: Position| {
            if at.index == after.index && at != after {
                let object = archive.segment_name(first_index);
                return Err(Error::damaged(object, "its entries contradict the backup"));
            }
            Ok(())
        };
        ours(segment.head.after)?;
        for entry in segment.entries {
            let at = Position::of(entry.log_id);
            ours(at)?;
            if at.index <= reached.last.index {
                continue;
            }
            let wall_time_ms = wall_time_ms_of(&entry)?.unwrap_or(reached.wall_time_ms);
            if matches!(target, RecoveryTarget::WallTimeMs(moment_ms) if wall_time_ms > moment_ms) {
                return Ok(reached);
            }
            each(first_index, entry)?;
            reached.last = at;
            reached.wall_time_ms = reached.wall_time_ms.max(wall_time_ms);
            // Later segments are not needed, so they may be damaged or missing.
            if target == RecoveryTarget::Index(at.index) {
                return Ok(reached);
            }
        }
    }
    match target {
        RecoveryTarget::Index(_) => Err(Error::Missing {
            object: archive.segment_name(reached.last.index + 1),
        }),
        RecoveryTarget::Latest | RecoveryTarget::WallTimeMs(_) => Ok(ReplaySummary {
            is_end: true,
            starts_chain: cursor.starts_chain,
            ..reached
        }),
    }
}

/// Limits how many segment names are held in memory.
#[derive(Debug, Clone, Copy)]
struct Window {
    /// How many entries before the next one a listing starts. No segment that contains the next entry starts earlier.
    lookback: u64,
    /// Segments per listing. Must exceed `lookback`, or the next segment may not be among them.
    segments: usize,
}

const WINDOW: Window = Window {
    lookback: (BACKUP_SEGMENT_BYTES_MAX / ENTRY_HEAD_BYTES) as u64,
    segments: BACKUP_SEGMENTS_KNOWN_MAX,
};
const _: () = assert!(WINDOW.segments as u64 > WINDOW.lookback);

/// Iterates from the segment that continues a backup to the end, checking each against the previous one.
struct Cursor<'a> {
    archive: &'a Archive,
    window: Window,
    /// First indexes and sizes from the last listing, which may be outdated. The log ends where no object of the next
    /// name exists.
    listed: Vec<(u64, u64)>,
    /// The last entry of the backup.
    after_index: u64,
    began_index: u64,
    /// First indexes of the listed segments that were read.
    visited: BTreeSet<u64>,
    next_index: u64,
    before: Option<End>,
    ahead: Prefetch,
    /// The first index of the next chain after a gap.
    starts_chain: Option<u64>,
}

impl<'a> Cursor<'a> {
    fn new(archive: &'a Archive, window: Window) -> Cursor<'a> {
        Cursor {
            archive,
            window,
            listed: Vec::new(),
            after_index: 0,
            began_index: 0,
            visited: BTreeSet::new(),
            next_index: 0,
            before: None,
            ahead: Prefetch::default(),
            starts_chain: None,
        }
    }

    async fn begin(&mut self, after: Position) -> Result<(), Error> {
        self.next_index = after.index + 1;
        self.list().await?;
        let containing = self.listed().rfind(|first| *first <= self.next_index);
        self.next_index = containing.unwrap_or(self.next_index);
        self.after_index = after.index;
        self.began_index = self.next_index;
        Ok(())
    }

    async fn list(&mut self) -> Result<(), Error> {
        let from = self.next_index.saturating_sub(self.window.lookback);
        let count_max = self.window.segments;
        self.listed = sizes(self.archive, from, count_max).await?;
        self.visited = self.visited.split_off(&from);
        Ok(())
    }

    async fn step(&mut self) -> Result<Option<Segment>, Error> {
        let is_cut = self.listed.len() >= self.window.segments;
        if is_cut && self.listed().next_back() <= Some(self.next_index) {
            self.list().await?;
        }
        let segment = match self
            .ahead
            .read(self.archive, self.next_index, &self.listed)
            .await
        {
            Ok(segment) if self.continues(&segment).await? => segment,
            Ok(_) => return Err(not_continued(self.archive, self.next_index)),
            Err(Error::Missing { object }) => match self.parallel_segment().await? {
                Some(segment) => segment,
                None => {
                    let later = self.listed().find(|later| *later > self.next_index);
                    self.starts_chain = later;
                    return match later {
                        Some(later) if !self.starts_chain_at(later).await? => {
                            Err(Error::Missing { object })
                        }
                        _ => Ok(None),
                    };
                }
            },
            Err(error) if error.is_unreadable() && self.was_left_behind().await? => {
                return Ok(None);
            }
            Err(error) => return Err(error),
        };
        self.visited.insert(segment.head.first_index());
        self.next_index = segment.head.last.index + 1;
        self.before = Some(End::of_segment(&segment));
        Ok(Some(segment))
    }

    fn listed(&self) -> impl DoubleEndedIterator<Item = u64> {
        self.listed.iter().map(|(first_index, _)| *first_index)
    }

    /// Whether the next segment is the last of a chain that ended before the backup. The backup has then started a new
    /// chain, which has no segment yet.
    async fn was_left_behind(&self) -> Result<bool, Error> {
        if self.listed().any(|first| first > self.after_index) {
            return Ok(false);
        }
        let names = self.archive.bucket.dirs(&self.archive.backups()).await?;
        let mut names = names.iter().filter_map(|it| BackupName::parse(it).ok());
        Ok(names.any(|it| it.chain_index() == Some(self.after_index)))
    }

    /// Whether a chain starts at this segment. If not, or if it is unreadable, segments before it are missing.
    async fn starts_chain_at(&self, later: u64) -> Result<bool, Error> {
        match read(self.archive, later).await {
            Ok(segment) => Ok(segment.starts_chain()),
            Err(error) if error.is_final() => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Returns a segment of a parallel chain that continues where this one ends. Two members that start a chain at the
    /// same time leave overlapping segments. The wanted one contains the last entry and later ones, and may start
    /// before the first segment that was read.
    async fn parallel_segment(&self) -> Result<Option<Segment>, Error> {
        let Some(before) = self.before else {
            return Ok(None);
        };
        for first_index in self.unvisited() {
            let segment = match read(self.archive, first_index).await {
                // Retention has deleted the segment since it was listed.
                Err(Error::Missing { .. }) => continue,
                // This old segment is most likely not needed, so its damage must not stop the restore.
                Err(error) if error.is_unreadable() && first_index < self.began_index => {
                    tracing::warn!(%error, "skipping an unreadable segment from before the backup");
                    continue;
                }
                segment => segment?,
            };
            let mut entries = segment.entries.iter();
            let holds = entries.any(|entry| Position::of(entry.log_id) == before.last);
            if holds && segment.head.last.index > before.last.index {
                return Ok(Some(segment));
            }
        }
        Ok(None)
    }

    /// Whether the segment continues the log. It must start right after the last entry, and must either start a chain
    /// or contain the hash of a segment that ends with that entry, which may be another member's.
    async fn continues(&self, segment: &Segment) -> Result<bool, Error> {
        let Some(before) = self.before else {
            return Ok(true);
        };
        if segment.head.after != before.last {
            return Ok(false);
        }
        let previous = segment.head.previous;
        let Some(previous) = previous.filter(|_| previous != before.hash) else {
            return Ok(true);
        };
        for first_index in self.unvisited() {
            match read(self.archive, first_index).await {
                Ok(other) if other.head.last == before.last && other.hash == previous => {
                    return Ok(true);
                }
                Err(error) if !error.is_final() => return Err(error),
                _ => {}
            }
        }
        Ok(false)
    }

    /// Returns a few segments before the next one that were not read, newest first.
    fn unvisited(&self) -> impl Iterator<Item = u64> {
        self.listed()
            .rev()
            .filter(|first| *first < self.next_index && !self.visited.contains(first))
            .take(BACKUP_SEGMENTS_BESIDE_MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::memory::InMemory;

    use super::*;
    use crate::log::ship::{Step, step};
    use crate::tests::entries::{Log, log};
    use crate::tests::rig::{bucket_over, ours};

    #[tokio::test]
    async fn a_log_with_more_segments_than_one_listing_is_read_to_its_end() {
        let archive = ours(&bucket_over(Arc::new(InMemory::new())));
        let log = Log {
            segment_entries: 1,
            ..log(100)
        };
        let nothing = Position { term: 0, index: 0 };
        let mut end = End::of_backup(nothing, 0);
        while let Step::Shipped(next) = step(&archive, &end, &log).await.expect("shipped") {
            end = next;
        }
        let window = Window {
            lookback: 7,
            segments: 16,
        };
        let reading = async |after: u64| {
            let after = match after {
                0 => nothing,
                after => Position::of(log.entries[after as usize - 1].log_id),
            };
            let mut read = Vec::new();
            let each = |_, entry| {
                read.push(entry);
                Ok(())
            };
            let cursor = &mut Cursor::new(&archive, window);
            let reached = replay_by(cursor, after, RecoveryTarget::Latest, each).await;
            reached.map(|_| read)
        };
        for after in [0, 1, 16, 50, 99, 100] {
            let read = reading(after).await.expect("good");
            assert_eq!(read, log.entries[after as usize..], "{after}");
        }
        let deleted = archive.bucket.delete(&archive.segment(60)).await;
        deleted.expect("deleted");
        let hole = reading(3).await;
        assert!(matches!(hole, Err(Error::Missing { .. })), "{hole:?}");
    }
}
