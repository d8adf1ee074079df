//! Measures lag in time. A number of entries says little, because one entry can have megabytes.

use std::time::Duration;

use tokio::time::Instant;

const SAMPLES_MAX: usize = 1_024;

/// When a leader first saw each commit index. Older samples are thinned out.
#[derive(Debug, Default)]
pub struct Commits(Vec<(Instant, u64)>);

impl Commits {
    pub fn record(&mut self, index: u64, now: Instant) {
        if self.0.last().is_none_or(|(_, last)| *last < index) {
            self.0.push((now, index));
        }
        if self.0.len() > SAMPLES_MAX {
            let (older, newer) = self.0.split_at(SAMPLES_MAX / 2);
            self.0 = older.iter().step_by(2).chain(newer).copied().collect();
        }
    }

    pub fn last(&self) -> u64 {
        self.0.last().map_or(0, |(_, index)| *index)
    }

    /// How long the entry after `index` had been committed at that time, at least.
    pub fn lag(&self, index: u64, at: Instant) -> Duration {
        let next = self.0.partition_point(|(_, committed)| *committed <= index);
        self.0
            .get(next)
            .map_or(Duration::ZERO, |(since, _)| at - *since)
    }

    /// Entries from before the first sample can be of any age.
    pub fn is_within(&self, limit: Duration, index: u64, at: Instant) -> bool {
        self.0.first().is_some_and(|(_, first)| index >= *first) && self.lag(index, at) < limit
    }
}
