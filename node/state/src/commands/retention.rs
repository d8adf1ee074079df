//! Deletes finished tasks when their retention ends. A store without budgets also deletes them when it is close to its
//! fixed limits.

use crate::data::State;
use crate::index::first_until;
use crate::model::{Seq, WallTime};

impl State {
    /// Deletes old tasks first, then those over their queue's count limit, oldest first. A nearly full store deletes
    /// finished tasks after a minute, and then dead letters that could still be retried. Only as a last resort does it
    /// delete tasks that finished seconds ago, because a caller that lost a response retries and must find the result.
    pub(crate) fn enforce_retention(&mut self) {
        for _ in 0..self.limits.tick_items_max {
            let finished = self.next_finished_to_delete(self.limits.finished_age_ms_min);
            let next = finished
                .or_else(|| self.next_dead_letter_to_delete())
                .or_else(|| self.next_finished_to_delete(0))
                .or_else(|| self.next_over_count());
            match next {
                Some(seq) if self.outlives_its_payload(seq) => self.drop_payload(seq),
                Some(seq) => self.delete(seq),
                None => return,
            }
        }
    }

    /// The next finished task whose retention has ended. Under pressure, it must also be at least `age_ms_min` old.
    fn next_finished_to_delete(&self, age_ms_min: u64) -> Option<Seq> {
        let age_ms = match () {
            () if self.is_fuller_than(16) => 0,
            () if self.is_fuller_than(15) => self.limits.finished_age_ms_min / 12,
            () if self.is_fuller_than(14) => self.limits.finished_age_ms_min,
            () => return first_until(&self.index.retained_until, self.now().wall_time_ms),
        };
        first_until(&self.index.finished, self.ago(age_ms.max(age_ms_min))?)
    }

    fn next_over_count(&self) -> Option<Seq> {
        let queue = *self.overfull.first()?;
        let finished = &self.index.queues[queue].finished;
        finished.first().map(|(_, seq)| *seq)
    }

    fn next_dead_letter_to_delete(&self) -> Option<Seq> {
        let age_ms = match self.is_fuller_than(15) {
            true => self.limits.finished_age_ms_min,
            false => self.limits.discarded_age_ms_max,
        };
        first_until(&self.index.ended_with_payload, self.ago(age_ms)?)
    }

    fn ago(&self, age_ms: u64) -> Option<WallTime> {
        self.wall_time_ms().checked_sub(age_ms).map(WallTime)
    }

    /// Whether the store uses more than this many sixteenths of its task or result limit.
    fn is_fuller_than(&self, sixteenths: u64) -> bool {
        let is_fuller = |now: u64, max: u64| now > max - max / 16 * (16 - sixteenths);
        is_fuller(self.tables.tasks.len() as u64, self.limits.task_rows_max)
            || is_fuller(self.index.result_bytes, self.limits.results_bytes_max)
    }
}
