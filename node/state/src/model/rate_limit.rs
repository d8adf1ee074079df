//! The rate limit of a queue: a sliding window over the times at which its tasks started.

use serde::{Deserialize, Serialize};

use super::clocks::DelayTime;

/// The number of shares in which a period is counted.
const SHARES: u64 = 16;

/// The number of starts whose times are kept one by one. Under a greater limit, some starts count together.
const TIMES_MAX: u64 = 128;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RateLimit {
    pub starts_max: u64,
    pub per_ms: u64,
    pub counts: WindowMode,
}

/// The unit of starts that has a time of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WindowMode {
    /// A share of the period, by its beginning. All its starts count until its end is old enough, which loses up to a
    /// share of the rate. Up to feature level 4.
    Shares,
    /// A start, or a few that follow each other, by the last one.
    Starts,
}

impl RateLimit {
    fn share_ms(self) -> u64 {
        (self.per_ms / SHARES).max(1)
    }

    /// When the starts with this time count no more.
    fn end_ms(self, at_ms: DelayTime) -> DelayTime {
        match self.counts {
            WindowMode::Shares => at_ms.after(self.share_ms() + self.per_ms),
            WindowMode::Starts => at_ms.after(self.per_ms),
        }
    }
}

/// Times, and how many tasks started then; oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentStarts(Vec<(DelayTime, u64)>);

impl RecentStarts {
    pub(crate) fn left(&self, rate: RateLimit, now_ms: DelayTime) -> u64 {
        let counting = self.0.iter().filter(|(at, _)| rate.end_ms(*at) > now_ms);
        let started: u64 = counting.map(|(_, count)| count).sum();
        rate.starts_max.saturating_sub(started)
    }

    pub(crate) fn add(&mut self, rate: RateLimit, now_ms: DelayTime) {
        self.0.retain(|(at, _)| rate.end_ms(*at) > now_ms);
        match (rate.counts, self.0.last_mut()) {
            (WindowMode::Shares, Some((from, started))) if now_ms < from.after(rate.share_ms()) => {
                *started += 1;
            }
            (WindowMode::Starts, Some((last, started)))
                if *started < rate.starts_max.div_ceil(TIMES_MAX) =>
            {
                (*last, *started) = (now_ms, *started + 1);
            }
            _ => self.0.push((now_ms, 1)),
        }
    }

    /// Returns the same starts for another rate. Those of a share count from the last moment at which they can have
    /// been.
    pub(crate) fn under(
        &self,
        before: RateLimit,
        rate: RateLimit,
        now_ms: DelayTime,
    ) -> RecentStarts {
        let keeps_times = before.counts == rate.counts
            && (before.counts == WindowMode::Starts || rate.per_ms >= before.per_ms);
        if keeps_times {
            return self.clone();
        }
        let shares = self.0.iter().map(|(from, started)| {
            let last_ms = from.after(before.share_ms() - 1);
            (last_ms.min(now_ms), *started)
        });
        RecentStarts(shares.collect())
    }

    /// When fewer starts count than now.
    pub(crate) fn next_end_ms(&self, rate: RateLimit, now_ms: DelayTime) -> Option<DelayTime> {
        let mut ends = self.0.iter().map(|(at, _)| rate.end_ms(*at));
        ends.find(|end_ms| *end_ms > now_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts as many tasks as the rate allows whenever there are some, and returns their times. No period may have more
    /// of them than allowed.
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
            .windows(rate.starts_max as usize + 1)
            .find(|window| window[rate.starts_max as usize] - window[0] < rate.per_ms);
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
        for (starts_max, per_ms, step_ms) in RATES {
            for (counts, lost) in [(WindowMode::Shares, 8), (WindowMode::Starts, 50)] {
                let rate = RateLimit {
                    starts_max,
                    per_ms,
                    counts,
                };
                // Work comes in bursts of changing size.
                let times = play(rate, step_ms, |step| step % 5);
                let least = 20 * starts_max - 20 * starts_max / lost - 1;
                assert!(times.len() as u64 >= least, "{rate:?}: {}", times.len());
            }
        }
    }

    #[test]
    fn work_that_comes_at_just_the_rate_never_waits() {
        for starts_max in [1, 4, 60, 120] {
            let rate = RateLimit {
                starts_max,
                per_ms: 3_600_000,
                counts: WindowMode::Starts,
            };
            let times = play(rate, rate.per_ms / starts_max, |_| 1);
            assert_eq!(times.len() as u64, 20 * starts_max);
        }
    }
}
