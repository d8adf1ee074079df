//! Deletes finished tasks when their retention ends, or earlier if the store is nearly full.

use crate::index::first_until;
use crate::model::{Seq, WallTime};
use crate::store::State;

impl State {
    /// Old rows first, then those beyond the count of their queue, oldest first. A store that is nearly
    /// full forgets finished tasks after a minute. Then discarded tasks go that could
    /// still be run again. Only if that is not enough, seconds are old, and every age beyond the bounds: a
    /// caller that got no answer asks again, and has to find the result.
    pub(crate) fn enforce_retention(&mut self) {
        for _ in 0..self.bounds.tick_items_max {
            let finished = self.next_finished_to_delete(self.bounds.finished_age_ms_min);
            let next = finished
                .or_else(|| self.next_dead_letter_to_delete())
                .or_else(|| self.next_finished_to_delete(0))
                .or_else(|| self.next_over_count());
            match next {
                Some(seq) => self.delete(seq),
                None => return,
            }
        }
    }

    /// The oldest finished row, if it is old and has at least this age.
    fn next_finished_to_delete(&self, age_ms_min: u64) -> Option<Seq> {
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

    fn next_over_count(&self) -> Option<Seq> {
        let queue = *self.overfull.first()?;
        let finished = &self.index.queues[queue].finished;
        finished.first().map(|(_, seq)| *seq)
    }

    fn next_dead_letter_to_delete(&self) -> Option<Seq> {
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
