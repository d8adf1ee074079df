//! Ships committed entries to the bucket, one segment at a time, after those that are there.

use std::collections::BinaryHeap;
use std::io;

use super::segment::{Encoded, Hash, Head, Segment, decode, encode};
use crate::bucket::{Created, ObjectInfo};
use crate::encryption::added_bytes;
use crate::error::{Access, Error};
use crate::layout::Archive;
use limits::{BACKUP_KEY_ID_CHARS_MAX, BACKUP_SEGMENT_BYTES, BACKUP_SEGMENT_BYTES_MAX};
use storage::background::blocking;
use storage::snapshot::Position;
use storage::types::{Entry, wall_time_ms_of};

pub trait Source {
    /// Returns committed entries from this index, up to about `bytes_max` but at least one. An empty list means that
    /// there are none yet; `None` means that the entry at `from` was purged.
    fn committed(
        &self,
        from: u64,
        bytes_max: usize,
    ) -> impl Future<Output = io::Result<Option<Vec<Entry>>>> + Send;
}

/// The end of the log in the bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct End {
    pub last: Position,
    pub wall_time_ms: u64,
    /// The hash of the last segment; `None` if the next segment starts a chain.
    pub(super) hash: Option<Hash>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The log in the bucket now ends here.
    Shipped(End),
    /// The next entry was purged, but another member has shipped up to here, perhaps after a gap.
    Skipped(End),
    /// Nothing new is committed.
    Idle,
    /// The next entry was purged from this member's log, and no member has shipped it. The chain has ended; the next
    /// one starts after a new backup.
    Gap,
}

impl End {
    /// Returns the start of a chain, right after a backup.
    pub fn of_backup(last: Position, wall_time_ms: u64) -> End {
        End {
            last,
            wall_time_ms,
            hash: None,
        }
    }

    /// Returns whether nothing was shipped yet after the backup that the chain starts with.
    pub fn begins_chain(&self) -> bool {
        self.hash.is_none()
    }

    pub(super) fn of_segment(segment: &Segment) -> End {
        End {
            last: segment.head.last,
            wall_time_ms: segment.head.wall_time_ms,
            hash: Some(segment.hash),
        }
    }
}

/// Returns the end of the newest chain, read back and checked; `None` if nothing was shipped. An outdated listing
/// does no harm, because the next steps find the newer segments. `near` is as for `newest`.
pub async fn end(archive: &Archive, near: u64) -> Result<Option<End>, Error> {
    match newest(archive, near).await? {
        Some(first_index) => Ok(Some(End::of_segment(&read(archive, first_index).await?))),
        None => Ok(None),
    }
}

/// Returns the first index of the newest segment. Lists from `near` first, and from further back only while that finds
/// nothing, because weeks of log are very many segments.
pub async fn newest(archive: &Archive, near: u64) -> Result<Option<u64>, Error> {
    let (mut newest, mut from, mut step) = (None, near, 1_024);
    loop {
        each_segment(archive, from, |first, _| newest = newest.max(Some(first))).await?;
        if newest.is_some() || from == 0 {
            return Ok(newest);
        }
        (from, step) = (from.saturating_sub(step), step.saturating_mul(16));
    }
}

/// Ships all entries up to `last_index`, one segment at a time. Advances `end` and calls `each` after every segment.
/// Any other step ends the round.
pub async fn round(
    archive: &Archive,
    end: &mut End,
    last_index: u64,
    source: &impl Source,
    each: impl Fn(&End),
) -> Result<Step, Error> {
    while end.last.index < last_index {
        match step(archive, end, source).await? {
            Step::Shipped(next) => *end = next,
            stopped => return Ok(stopped),
        }
        each(end);
    }
    Ok(Step::Shipped(*end))
}

/// Ships committed entries after `end`, at most one segment.
pub async fn step(archive: &Archive, end: &End, source: &impl Source) -> Result<Step, Error> {
    let from = end.last.index + 1;
    let Some(entries) = source.committed(from, BACKUP_SEGMENT_BYTES).await? else {
        // Another member may have shipped these entries meanwhile. A second chain beside its chain would be
        // useless.
        let found = self::end(archive, from).await?;
        let further = found.filter(|found| found.last > end.last);
        return Ok(further.map_or(Step::Gap, Step::Skipped));
    };
    let Some(last) = entries.last() else {
        return Ok(Step::Idle);
    };
    let mut head = Head {
        identity: archive.lineage.clone(),
        previous: end.hash,
        after: end.last,
        last: Position::of(last.log_id),
        entries: entries.len() as u64,
        wall_time_ms: end.wall_time_ms,
    };
    let ours = archive.clone();
    let (head, encoded, entries) = blocking(move || {
        for entry in &entries {
            head.wall_time_ms = head.wall_time_ms.max(wall_time_ms_of(entry)?.unwrap_or(0));
        }
        let mut encoded = encode(&head, &entries);
        if let Some(key) = ours.bucket.keys.newest()? {
            encoded.bytes = key.encrypt(&ours.segment(from), &encoded.bytes)?;
        }
        Ok::<_, Error>((head, encoded, entries))
    })
    .await?;
    if let Some(other) = create(archive, from, &encoded).await? {
        // Another member wrote this segment. It is valid if it starts after the same entry. If it contains the hash of
        // a different segment that ends there, two chains have merged.
        let mut both = entries.iter().zip(&other.entries);
        if let Some((own, _)) = both.find(|(own, theirs)| own != theirs) {
            return Err(diverged(archive, Position::of(own.log_id)));
        }
        return match other.head.after == end.last {
            true => Ok(Step::Shipped(End::of_segment(&other))),
            false => Err(not_continued(archive, from)),
        };
    }
    Ok(Step::Shipped(End {
        last: head.last,
        wall_time_ms: head.wall_time_ms,
        hash: Some(encoded.hash),
    }))
}

pub(super) fn not_continued(archive: &Archive, first_index: u64) -> Error {
    let object = archive.segment_name(first_index);
    Error::damaged(object, "it does not continue the segment before it")
}

/// The error for a bucket whose log has diverged from this store's. That happens if the store's disks were rolled back,
/// or if a copy of the store also ships there. Shipping must stop, because a restore could not separate two histories
/// in one log.
pub fn diverged(archive: &Archive, own: Position) -> Error {
    let Position { term, index } = own;
    Error::Foreign {
        object: archive.name_of(&archive.dir()),
        found: format!("a store with a different entry {index} of term {term}"),
        expected:
            "this one: its disks were rolled back, or a copy of it ships there; use another url"
                .into(),
    }
}

/// Creates a segment. Returns `None` if the bucket now has this segment, or else the different one that it has. A
/// failed create is followed by a read, because its response may have been lost.
async fn create(
    archive: &Archive,
    first_index: u64,
    encoded: &Encoded,
) -> Result<Option<Segment>, Error> {
    let path = archive.segment(first_index);
    let created = archive.bucket.create(&path, encoded.bytes.clone()).await;
    if let Ok(Created::Now) = created {
        return Ok(None);
    }
    match (read(archive, first_index).await, created) {
        (Ok(found), _) => Ok(Some(found).filter(|found| found.hash != encoded.hash)),
        (Err(Error::Missing { .. }), Err(error)) => Err(error),
        (Err(Error::Missing { .. }), Ok(_)) => Err(Error::unavailable(
            Access::Read,
            archive.name_of(&path),
            "it existed but has disappeared",
        )),
        (Err(error), _) => Err(error),
    }
}

pub async fn read(archive: &Archive, first_index: u64) -> Result<Segment, Error> {
    let path = archive.segment(first_index);
    let bytes_max = BACKUP_SEGMENT_BYTES_MAX + BACKUP_KEY_ID_CHARS_MAX + added_bytes("");
    let bytes = archive.bucket.get(&path, bytes_max as u64).await?;
    let archive = archive.clone();
    blocking(move || {
        let object = archive.name_of(&path);
        let bytes = archive.bucket.keys.decrypt(bytes, &path, &object)?;
        decode(&bytes, &object, &archive.lineage, first_index)
    })
    .await
}

/// Whether a chain starts at this segment. Assumed true if the segment is unreadable.
pub(crate) async fn starts_chain(archive: &Archive, first_index: u64) -> Result<bool, Error> {
    match read(archive, first_index).await {
        Ok(segment) => Ok(segment.starts_chain()),
        Err(Error::Missing { .. }) => Ok(false),
        Err(error) if error.is_final_or_forbidden() => Ok(true),
        Err(error) => Err(error),
    }
}

/// Returns the first indexes of the first `count_max` segments that begin at `from` or later, sorted.
pub async fn first_indexes(
    archive: &Archive,
    from: u64,
    count_max: usize,
) -> Result<Vec<u64>, Error> {
    let segments = sizes(archive, from, count_max).await?.into_iter();
    Ok(segments.map(|(first_index, _)| first_index).collect())
}

/// Like `first_indexes`, with the bytes of each segment.
pub(super) async fn sizes(
    archive: &Archive,
    from: u64,
    count_max: usize,
) -> Result<Vec<(u64, u64)>, Error> {
    // A file system lists files in any order.
    let mut lowest = BinaryHeap::new();
    each_segment(archive, from, |first_index, object| {
        lowest.push((first_index, object.bytes));
        if lowest.len() > count_max {
            lowest.pop();
        }
    })
    .await?;
    Ok(lowest.into_sorted_vec())
}

/// Calls `each` for the segments that begin at `from` or later, with their first index.
pub(crate) async fn each_segment(
    archive: &Archive,
    from: u64,
    mut each: impl FnMut(u64, ObjectInfo),
) -> Result<(), Error> {
    let behind = from.checked_sub(1).map(|before| archive.segment(before));
    let look = |found: ObjectInfo| {
        let name = found
            .path
            .filename()
            .and_then(|it| it.strip_suffix(".segment"));
        if let Some(first_index) = name.and_then(|it| it.parse().ok()) {
            each(first_index, found);
        }
    };
    let (bucket, dir) = (&archive.bucket, archive.log());
    bucket.each(&dir, behind.as_ref(), usize::MAX, look).await
}
