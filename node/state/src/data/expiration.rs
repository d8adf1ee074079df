//! Expiration: a task that no worker has claimed by its `expires_ms` is discarded.
//!
//! From feature level 6 on, that happens as soon as the time has passed, so an expired task counts against no limit.
//! An entry expires at most `tick_items_max` tasks. Claims and unique keys skip the rest, and at level 5 only a claim
//! that reaches an expired task discards it.

use super::state::State;
use crate::model::{Feature, Seq, TaskRow, WallTime, failure};

impl State {
    pub(crate) fn expire_tasks(&mut self, budget: &mut usize) {
        while *budget > 0
            && self.may_move_steps()
            && let Some((at, seq)) = self.next_expiration()
            && at <= self.now().wall_time_ms
        {
            self.expire(seq);
            self.advance_workflows();
            *budget -= 1;
        }
    }

    /// The task that expires next, and the first millisecond at which it has expired.
    pub(crate) fn next_expiration(&self) -> Option<(WallTime, Seq)> {
        let (expires, seq) = self.index.expirations.first()?;
        let is_eager = self.feature_level().has(Feature::EagerExpiration);
        is_eager.then_some((expires.after(1), *seq))
    }

    pub(crate) fn is_expired(&self, row: &TaskRow) -> bool {
        row.is_expired(self.now().wall_time_ms)
    }

    pub(crate) fn is_past_expiration(&self, row: &TaskRow) -> bool {
        row.expires_ms()
            .is_some_and(|at| at < self.now().wall_time_ms)
    }

    pub(crate) fn expire(&mut self, seq: Seq) {
        let now = self.now();
        let Some((queue, earlier_error)) = self.update(seq, |row| {
            let error = match row.step().is_some_and(|step| step.is_held) {
                true => failure::NOT_RELEASED,
                false => failure::EXPIRED,
            };
            let history = row.history_mut();
            history.phase = now.discarded();
            let earlier_error = history.error.replace(error.into());
            let is_eager = now.level.has(Feature::EagerExpiration);
            (row.queue, earlier_error.filter(|_| is_eager))
        }) else {
            return;
        };
        self.record_outcome(seq, earlier_error, Some(now.wall_time_ms));
        // A waiting claim may have been proposed for this task, and must check the queue again.
        self.index.ready_queues.insert(queue);
    }

    /// Lets a task run although its expiration has passed. From feature level 6 on.
    pub(crate) fn clear_past_expiration(&mut self, seq: Seq) {
        if self.feature_level().has(Feature::EagerExpiration)
            && self.row(seq).is_some_and(|row| self.is_expired(row))
        {
            self.amend(seq, TaskRow::clear_expiration);
        }
    }
}
