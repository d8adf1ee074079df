//! How many tasks of a queue may start within a period. The limit holds for every stretch of time that is as long,
//! however it is laid.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::rules::{Rules, RulesRow};
use crate::State;
use crate::clocks::DelayTime;
use crate::numbers::QueueId;

/// The number of shares in which a period is counted.
const SHARES: u64 = 16;
/// The number of starts whose times are kept one by one. Under a greater limit, some starts count together.
const TIMES_MAX: u64 = 128;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rate {
    pub starts_max: u64,
    pub per_ms: u64,
    pub counts: Counts,
}

/// The unit of starts that has a time of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Counts {
    /// A share of the period, by its beginning. All its starts count until its end is old enough, which loses up to a
    /// share of the rate. Up to feature level 4.
    Shares,
    /// A start, or a few that follow each other, by the last one.
    Starts,
}

impl Rate {
    fn share_ms(self) -> u64 {
        (self.per_ms / SHARES).max(1)
    }

    /// When the starts with this time count no more.
    fn end_ms(self, at_ms: DelayTime) -> DelayTime {
        match self.counts {
            Counts::Shares => at_ms.after(self.share_ms() + self.per_ms),
            Counts::Starts => at_ms.after(self.per_ms),
        }
    }
}

/// Times, and how many tasks started then; oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Starts(Vec<(DelayTime, u64)>);

impl Starts {
    fn left(&self, rate: Rate, now_ms: DelayTime) -> u64 {
        let counting = self.0.iter().filter(|(at, _)| rate.end_ms(*at) > now_ms);
        let started: u64 = counting.map(|(_, count)| count).sum();
        rate.starts_max.saturating_sub(started)
    }

    fn add(&mut self, rate: Rate, now_ms: DelayTime) {
        self.0.retain(|(at, _)| rate.end_ms(*at) > now_ms);
        match (rate.counts, self.0.last_mut()) {
            (Counts::Shares, Some((from, started))) if now_ms < from.after(rate.share_ms()) => {
                *started += 1;
            }
            (Counts::Starts, Some((last, started)))
                if *started < rate.starts_max.div_ceil(TIMES_MAX) =>
            {
                (*last, *started) = (now_ms, *started + 1);
            }
            _ => self.0.push((now_ms, 1)),
        }
    }

    /// Returns the same starts for another rate. Those of a share count from the last moment at which they can have
    /// been.
    pub(crate) fn under(&self, before: Rate, rate: Rate, now_ms: DelayTime) -> Starts {
        let keeps_times = before.counts == rate.counts
            && (before.counts == Counts::Starts || rate.per_ms >= before.per_ms);
        if keeps_times {
            return self.clone();
        }
        let shares = self.0.iter().map(|(from, started)| {
            let last_ms = from.after(before.share_ms() - 1);
            (last_ms.min(now_ms), *started)
        });
        Starts(shares.collect())
    }

    /// When fewer starts count than now.
    fn next_end_ms(&self, rate: Rate, now_ms: DelayTime) -> Option<DelayTime> {
        let mut ends = self.0.iter().map(|(at, _)| rate.end_ms(*at));
        ends.find(|end_ms| *end_ms > now_ms)
    }
}

impl State {
    pub(super) fn starts_left(&self, queue: QueueId) -> u64 {
        let Some(rate) = self.index.queues[queue].rules.rate else {
            return u64::MAX;
        };
        let row = self.tables.rules.get(&queue);
        row.map_or(rate.starts_max, |row| {
            row.starts.left(rate, self.tables.meta.delay_time_ms)
        })
    }

    /// Returns the starts that count in a queue once it has other rules.
    pub(super) fn starts_under(&self, before: &RulesRow, row: &RulesRow) -> Starts {
        let level = self.feature_level();
        let rate = |row: &RulesRow| Rules::new(row, &self.bounds, level).rate;
        match (rate(before), rate(row)) {
            (_, None) => Starts::default(),
            (Some(before_rate), Some(rate)) if self.feature_level() >= 4 => {
                let now_ms = self.tables.meta.delay_time_ms;
                before.starts.under(before_rate, rate, now_ms)
            }
            _ => before.starts.clone(),
        }
    }

    pub(super) fn count_start(&mut self, queue: QueueId) {
        let now_ms = self.tables.meta.delay_time_ms;
        if let Some(rate) = self.index.queues[queue].rules.rate
            && let Some(row) = self.tables.rules.get_mut(&queue)
        {
            Arc::make_mut(row).starts.add(rate, now_ms);
            self.note_rate(queue);
        }
    }

    /// The delay time at which a queue that has started enough may start more.
    pub(super) fn starts_again_at(&self, queue: QueueId) -> Option<DelayTime> {
        let rate = self.index.queues[queue].rules.rate?;
        let row = self.tables.rules.get(&queue)?;
        let now_ms = self.tables.meta.delay_time_ms;
        match row.starts.left(rate, now_ms) {
            0 => row.starts.next_end_ms(rate, now_ms),
            _ => None,
        }
    }

    /// Keeps in the index when the queue may start more.
    pub(super) fn note_rate(&mut self, queue: QueueId) {
        let starts_again_at = self.starts_again_at(queue);
        self.index.set_starts_again(queue, starts_again_at);
    }

    /// Wakes the claims that wait for queues which may start tasks again.
    pub(crate) fn lift_rates(&mut self) {
        let now = self.tables.meta.delay_time_ms;
        while let Some((at, queue)) = self.index.starts_again.first().copied()
            && at <= now
        {
            self.note_rate(queue);
            self.index.gained.insert(queue);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts as many tasks as the rate allows whenever there are some, and returns their times. No period may have more
    /// of them than allowed.
    fn play(rate: Rate, step_ms: u64, mut wanted: impl FnMut(u64) -> u64) -> Vec<u64> {
        let (mut starts, mut times) = (Starts::default(), Vec::new());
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
            for (counts, lost) in [(Counts::Shares, 8), (Counts::Starts, 50)] {
                let rate = Rate {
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
            let rate = Rate {
                starts_max,
                per_ms: 3_600_000,
                counts: Counts::Starts,
            };
            let times = play(rate, rate.per_ms / starts_max, |_| 1);
            assert_eq!(times.len() as u64, 20 * starts_max);
        }
    }
}
