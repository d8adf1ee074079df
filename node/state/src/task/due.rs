//! Moves tasks as time passes: leases run out, waiting tasks are due, finished rows are old.

use std::collections::BTreeSet;

use super::failure;
use crate::State;
use crate::clocks::WallTime;
use crate::numbers::Seq;
use limits::ABANDONMENTS_MAX;

impl State {
    pub(crate) fn expire_leases(&mut self) {
        let now = self.now().lease_time_ms;
        for _ in 0..self.bounds.tick_items_max {
            let Some(seq) = first_until(&self.index.leases, now) else {
                return;
            };
            self.abandon(seq);
        }
    }

    fn abandon(&mut self, seq: Seq) {
        if self.end_long_run(seq) {
            return;
        }
        let now = self.now();
        let rules = self.rules_of(seq);
        let ended = self.update(seq, |row| {
            let (most, wait_ms) = match now.level {
                2.. => {
                    let most = ABANDONMENTS_MAX.max(row.attempts_max.into());
                    let crashes = row.past().abandonments + 1;
                    let wait_ms = rules.back_off.wait_ms(crashes, seq);
                    (rules.crashes_max.unwrap_or(most), wait_ms)
                }
                ..2 => (ABANDONMENTS_MAX, 0),
            };
            let past = row.past_mut();
            past.abandonments += 1;
            let error_before = match past.abandonments >= most {
                true => {
                    past.phase = now.discarded();
                    let error = failure::leases_ran_out(now.level, most);
                    Some(past.error.replace(error.into()))
                }
                false => {
                    past.phase = now.retryable(wait_ms);
                    None
                }
            };
            (row.queue, error_before)
        });
        let Some((queue, error_before)) = ended else {
            return;
        };
        if let Some(error_before) = error_before {
            self.note_end(seq, error_before, Some(now.wall_time_ms));
        }
        self.totals(queue, |totals| totals.abandoned += 1);
    }

    pub(crate) fn release_due(&mut self) {
        let now = self.now();
        for _ in 0..self.bounds.tick_items_max {
            let due = first_until(&self.index.due, now.wall_time_ms);
            let delayed = || first_until(&self.index.delays, now.delay_time_ms);
            let Some(seq) = due.or_else(delayed) else {
                return;
            };
            self.update(seq, |row| row.release(now));
        }
    }

    /// Old rows first, then those beyond the count of their queue, oldest first. A store that is nearly
    /// full forgets finished tasks after a minute. Then discarded tasks go that could
    /// still be run again. Only if that is not enough, seconds are old, and every age beyond the bounds: a
    /// caller that got no answer asks again, and has to find the result.
    pub(crate) fn forget_finished(&mut self) {
        for _ in 0..self.bounds.tick_items_max {
            let finished = self.finished_to_forget(self.bounds.finished_age_ms_min);
            let next = finished
                .or_else(|| self.with_payload_to_forget())
                .or_else(|| self.finished_to_forget(0))
                .or_else(|| self.beyond_count());
            match next {
                Some(seq) => self.delete(seq),
                None => return,
            }
        }
    }

    /// The oldest finished row, if it is old and has at least this age.
    fn finished_to_forget(&self, age_ms_min: u64) -> Option<Seq> {
        let age_ms = match () {
            () if self.is_fuller_than(16) => 0,
            () if self.is_fuller_than(15) => self.bounds.finished_age_ms_min / 12,
            () if self.is_fuller_than(14) => self.bounds.finished_age_ms_min,
            () => return first_until(&self.index.kept_until, self.now().wall_time_ms),
        };
        let old_ms = self
            .now()
            .wall_time_ms
            .0
            .checked_sub(age_ms.max(age_ms_min))?;
        first_until(&self.index.finished, WallTime(old_ms))
    }

    fn beyond_count(&self) -> Option<Seq> {
        let queue = *self.overfull.first()?;
        let finished = &self.index.queues[queue].finished;
        finished.first().map(|(_, seq)| *seq)
    }

    fn with_payload_to_forget(&self) -> Option<Seq> {
        let age_ms = match self.is_fuller_than(15) {
            true => self.bounds.finished_age_ms_min,
            false => self.bounds.discarded_age_ms_max,
        };
        let old_ms = self.now().wall_time_ms.0.checked_sub(age_ms)?;
        first_until(&self.index.ended_with_payload, WallTime(old_ms))
    }

    /// Whether the store is fuller than this many sixteenths of its limits.
    fn is_fuller_than(&self, sixteenths: u64) -> bool {
        let is_fuller = |now: u64, most: u64| now > most - most / 16 * (16 - sixteenths);
        is_fuller(self.tables.tasks.len() as u64, self.bounds.task_rows_max)
            || is_fuller(self.index.kept_bytes, self.bounds.results_bytes_max)
    }
}

/// The number of the first task in an order by time, if its time has come.
fn first_until<T: Ord>(order: &BTreeSet<(T, Seq)>, now: T) -> Option<Seq> {
    let (at, seq) = order.first()?;
    (*at <= now).then_some(*seq)
}
