//! The rate limit of a queue or a group: a sliding window over the times at which its tasks started.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::QueueId;
use super::clocks::DelayTime;

/// The number of buckets per period in `WindowMode::Buckets`.
const BUCKETS: u64 = 16;

/// The most start times that are stored. Under a higher limit, consecutive starts share a time.
pub(crate) const TIMES_MAX: u64 = 128;
/// Likewise for a group, of which there may be millions.
pub(crate) const GROUP_TIMES_MAX: u64 = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RateLimit {
    pub rate_limit: u64,
    pub per_ms: u64,
    pub mode: WindowMode,
    pub times_max: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WindowMode {
    /// By time bucket. A bucket's starts count until its end leaves the window, which loses up to one bucket of
    /// throughput. Up to feature level 4.
    Buckets,
    /// Individually, or in small runs that take the time of their last start.
    Starts,
}

impl RateLimit {
    fn bucket_ms(self) -> u64 {
        (self.per_ms / BUCKETS).max(1)
    }

    /// When starts with this time leave the window.
    fn end_ms(self, at_ms: DelayTime) -> DelayTime {
        match self.mode {
            WindowMode::Buckets => at_ms.after(self.bucket_ms()).after(self.per_ms),
            WindowMode::Starts => at_ms.after(self.per_ms),
        }
    }
}

/// A group has this row while it has starts in its window. Persisted as postcard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupWindowRow {
    pub queue: QueueId,
    pub group: Arc<str>,
    pub starts: RecentStarts,
}

/// Pairs of a time and a number of starts, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentStarts(Vec<(DelayTime, u64)>);

impl RecentStarts {
    pub(crate) fn left(&self, rate: RateLimit, now_ms: DelayTime) -> u64 {
        let in_window = self.0.iter().filter(|(at, _)| rate.end_ms(*at) > now_ms);
        let counts = in_window.map(|(_, count)| *count);
        counts.fold(rate.rate_limit, u64::saturating_sub)
    }

    /// Includes the starts that `expire` would remove.
    pub(crate) fn count(&self) -> u64 {
        self.0.iter().map(|(_, count)| count).sum()
    }

    pub(crate) fn bytes(&self) -> u64 {
        size_of_val(&self.0[..]) as u64
    }

    pub(crate) fn expire(&mut self, rate: RateLimit, now_ms: DelayTime) {
        self.0.retain(|(at, _)| rate.end_ms(*at) > now_ms);
    }

    pub(crate) fn add(&mut self, rate: RateLimit, now_ms: DelayTime) {
        self.expire(rate, now_ms);
        match (rate.mode, self.0.last_mut()) {
            (WindowMode::Buckets, Some((from, started)))
                if now_ms < from.after(rate.bucket_ms()) =>
            {
                *started += 1;
            }
            (WindowMode::Starts, Some((last, started)))
                if *started < rate.rate_limit.div_ceil(rate.times_max) =>
            {
                (*last, *started) = (now_ms, *started + 1);
            }
            _ => self.0.push((now_ms, 1)),
        }
    }

    /// Takes back a start of this time, unless it has left the window.
    pub(crate) fn refund(&mut self, rate: RateLimit, started_ms: DelayTime, now_ms: DelayTime) {
        let run = self.0.iter_mut().find(|(at, _)| *at >= started_ms);
        if let Some((_, count)) = run.filter(|_| rate.end_ms(started_ms) > now_ms) {
            *count -= 1;
            self.0.retain(|(_, count)| *count > 0);
        }
    }

    /// Converts the window to another rate limit. A bucket's starts get the latest time at which they can have
    /// happened.
    pub(crate) fn convert(
        &self,
        before: RateLimit,
        rate: RateLimit,
        now_ms: DelayTime,
    ) -> RecentStarts {
        let keeps_times = before.mode == rate.mode
            && (before.mode == WindowMode::Starts || rate.per_ms >= before.per_ms);
        if keeps_times {
            return self.clone();
        }
        let buckets = self.0.iter().map(|(from, started)| {
            let last_ms = from.after(before.bucket_ms() - 1);
            (last_ms.min(now_ms), *started)
        });
        RecentStarts(buckets.collect())
    }

    /// When the next start leaves the window.
    pub(crate) fn next_end_ms(&self, rate: RateLimit, now_ms: DelayTime) -> Option<DelayTime> {
        let mut ends = self.0.iter().map(|(at, _)| rate.end_ms(*at));
        ends.find(|end_ms| *end_ms > now_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts as many tasks as the limit allows, checks that no period exceeds it, and returns the start times.
    fn play(rate: RateLimit, step_ms: u64, mut wanted: impl FnMut(u64) -> u64) -> Vec<u64> {
        let (mut starts, mut times) = (RecentStarts::default(), Vec::new());
        for now_ms in (0..20 * rate.per_ms).step_by(step_ms as usize) {
            let count = wanted(now_ms / step_ms).min(starts.left(rate, DelayTime(now_ms)));
            for _ in 0..count {
                starts.add(rate, DelayTime(now_ms));
                times.push(now_ms);
            }
            assert!(starts.0.len() as u64 <= TIMES_MAX + 2);
        }
        let too_close = times
            .windows(rate.rate_limit as usize + 1)
            .find(|window| window[rate.rate_limit as usize] - window[0] < rate.per_ms);
        assert_eq!(too_close, None);
        times
    }

    const RATES: [(u64, u64, u64); 4] = [
        (1, 1_000, 7),
        (10, 1_000, 13),
        (100, 60_000, 250),
        (900, 60_000, 30),
    ];

    #[test]
    fn a_queue_that_always_has_work_comes_close_to_its_rate() {
        for (rate_limit, per_ms, step_ms) in RATES {
            for (mode, lost) in [(WindowMode::Buckets, 8), (WindowMode::Starts, 50)] {
                let rate = RateLimit {
                    rate_limit,
                    per_ms,
                    mode,
                    times_max: TIMES_MAX,
                };
                // Work arrives in bursts of varying size.
                let times = play(rate, step_ms, |step| step % 5);
                let least = 20 * rate_limit - 20 * rate_limit / lost - 1;
                assert!(times.len() as u64 >= least, "{rate:?}: {}", times.len());
            }
        }
    }

    #[test]
    fn work_arriving_at_exactly_the_limit_never_waits() {
        for rate_limit in [1, 4, 60, 120] {
            let rate = RateLimit {
                rate_limit,
                per_ms: 3_600_000,
                mode: WindowMode::Starts,
                times_max: TIMES_MAX,
            };
            let times = play(rate, rate.per_ms / rate_limit, |_| 1);
            assert_eq!(times.len() as u64, 20 * rate_limit);
        }
    }
}
