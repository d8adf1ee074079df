//! Every point that a store calls restorable is in the bucket. This is checked after each change to the bucket or to
//! status, from a list of the objects, so it needs no restore and none of the code that one would run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use super::history::History;
use super::{Invariant, Violation};

/// The directory of one incarnation in the bucket, and the promises about it.
#[derive(Default)]
pub struct Archive {
    /// Every backup that was ever complete, by the path of its manifest.
    pub backups: BTreeMap<String, Backup>,
    /// The entries of every segment that was ever written, by its path.
    pub segments: BTreeMap<String, RangeInclusive<u64>>,
    /// The paths that exist now.
    pub objects: BTreeSet<String>,
    /// The last index that the heartbeat reports as shipped.
    pub shipped: u64,
    /// When the store last wrote a log segment or its heartbeat.
    pub written_at: Duration,
    pub promise: Promise,
    /// The user has deleted objects.
    pub is_damaged: bool,
}

pub struct Backup {
    pub index: u64,
    pub parts: Vec<String>,
    /// Otherwise it only starts a chain of the log, and does not count for retention.
    pub is_requested: bool,
}

/// From the store's spec and status. Times are Unix milliseconds.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Promise {
    pub keep_count: usize,
    pub run_started_ms: u64,
    pub from_ms: u64,
    pub to_ms: u64,
    pub gaps_ms: Vec<RangeInclusive<u64>>,
}

pub fn check(history: &History, incarnation: u16) -> Result<(), Violation> {
    let Some(archive) = history
        .archives
        .get(&incarnation)
        .filter(|it| !it.is_damaged)
    else {
        return Ok(());
    };
    let exists = |path: &String| archive.objects.contains(path);
    let broken = |invariant: Invariant, what: String| {
        Err(invariant.broken(format!("incarnation {incarnation}: {what}")))
    };
    for (manifest, backup) in archive.backups.iter().filter(|it| exists(it.0)) {
        if let Some(part) = backup.parts.iter().find(|it| !exists(it)) {
            return broken(Invariant::WholeBackups, format!("{manifest} lacks {part}"));
        }
    }
    let restorable = archive.restorable(exists);
    let oldest = archive.oldest_retained();
    let is_lost = |index: &u64| *index >= oldest && !restorable.iter().any(|it| it.contains(index));
    let lacks = |index: u64| format!("entry {index} is not among the restorable {restorable:?}");

    let requested = archive.backups.values().filter(|it| it.is_requested);
    // A backup that starts a chain is needed only once the chain has a segment.
    let logs = archive
        .restorable(|_| true)
        .into_iter()
        .filter(|it| it.start() < it.end());
    if let Some(index) = requested
        .map(|it| it.index)
        .chain(logs.flatten())
        .find(is_lost)
    {
        return broken(Invariant::Retention, lacks(index));
    }
    if archive.shipped > restorable.iter().map(|it| *it.end()).max().unwrap_or(0) {
        return broken(
            Invariant::RestoreWindow,
            format!("the heartbeat's {}", lacks(archive.shipped)),
        );
    }
    // Status follows retention with a delay, so `is_lost` spares what is older than the retained backups.
    let promise = &archive.promise;
    // A slow write is stamped long before it commits. A backup in between rightly lacks it.
    let is_committed_in_time = |index: u64| {
        let after = history.applied_at[&(incarnation, index)];
        promise.run_started_ms + (after.as_millis() as u64) < promise.to_ms
    };
    let mut entries = history.entry_times(incarnation);
    match entries
        .find(|(index, ms)| is_lost(index) && promise.covers(*ms) && is_committed_in_time(*index))
    {
        Some((index, ms)) if !history.has_clock_jumped() => broken(
            Invariant::RestoreWindow,
            format!("{}, but its time {ms} is in {promise:?}", lacks(index)),
        ),
        _ => Ok(()),
    }
}

impl Archive {
    /// The indexes that a backup and the log after it reach.
    fn restorable(&self, exists: impl Fn(&String) -> bool) -> Vec<RangeInclusive<u64>> {
        // Their paths sort by their first index.
        let segments = Vec::from_iter(self.segments.iter().filter(|it| exists(it.0)));
        let backups = self.backups.iter().filter(|it| exists(it.0));
        let mut ranges = Vec::<RangeInclusive<u64>>::new();
        for first in BTreeSet::from_iter(backups.map(|(_, it)| it.index)) {
            let last = segments.iter().fold(first, |last, (_, entries)| {
                match entries.contains(&(last + 1)) {
                    true => *entries.end(),
                    false => last,
                }
            });
            if ranges.last().is_none_or(|it| *it.end() < last) {
                ranges.push(first..=last);
            }
        }
        ranges
    }

    /// The index of the oldest backup that retention must keep.
    fn oldest_retained(&self) -> u64 {
        let requested = self.backups.values().filter(|it| it.is_requested);
        let mut indexes = Vec::from_iter(requested.map(|it| it.index));
        indexes.sort();
        let retained = indexes.into_iter().rev().take(self.promise.keep_count);
        retained.min().unwrap_or(0)
    }
}

impl Promise {
    fn covers(&self, ms: u64) -> bool {
        self.from_ms < ms && ms < self.to_ms && !self.gaps_ms.iter().any(|gap| gap.contains(&ms))
    }
}
