//! Expiration: a task that no worker has claimed by its `expires_ms` is discarded.
//!
//! From feature level 6 on, that happens as soon as the time has passed, so an expired task counts against no limit.
//! An entry expires at most `tick_items_max` tasks. Claims and unique keys skip the rest, and at level 5 only a claim
//! that reaches an expired task discards it.

use super::state::State;
use crate::model::{DetailsRow, Feature, Seq, TaskRow, WallTime, failure};

impl TaskRow {
    pub(crate) fn can_expire(&self) -> bool {
        self.history().token == 0 && self.finished_ms().is_none()
    }
}

impl State {
    pub(crate) fn expire_tasks(&mut self, budget: &mut usize) {
        while *budget > 0
            && self.may_move_steps()
            && let Some((at, seq)) = self.next_expiration()
            && at <= self.now().wall_time_ms
        {
            self.expire(seq);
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
        row.history().token == 0 && self.is_past_expiration(row)
    }

    pub(crate) fn is_past_expiration(&self, row: &TaskRow) -> bool {
        let has_passed = |expires| expires < self.now().wall_time_ms;
        self.expires(row.seq).is_some_and(has_passed)
    }

    pub(crate) fn expire(&mut self, seq: Seq) {
        let now = self.now();
        let Some((queue, earlier_error)) = self.update(seq, |row| {
            let history = row.history_mut();
            history.phase = now.discarded();
            let earlier_error = history.error.replace(failure::EXPIRED.into());
            let is_eager = now.level.has(Feature::EagerExpiration);
            (row.queue, earlier_error.filter(|_| is_eager))
        }) else {
            return;
        };
        self.record_outcome(seq, earlier_error, Some(now.wall_time_ms));
        // A waiting claim may have been proposed for this task, and must check the queue again.
        self.index.ready_queues.insert(queue);
    }

    /// Lets a finished task run again although its `expires_ms` has passed. From feature level 6 on.
    pub(crate) fn clear_past_expiration(&mut self, seq: Seq) {
        let row = self.tables.tasks.get(seq);
        if self.feature_level().has(Feature::EagerExpiration)
            && row.is_some_and(|row| self.is_expired(row))
            && let Some(details) = self.details(seq)
        {
            let mut row = DetailsRow::clone(details);
            row.details.expires_ms = WallTime::NONE;
            self.set_details(row);
        }
    }

    /// Keeps the task in the index of expirations for as long as it exists and can expire.
    pub(crate) fn index_expiration(&mut self, seq: Seq) {
        let Some(expires) = self.expires(seq) else {
            return;
        };
        let row = self.tables.tasks.get(seq);
        match row.is_some_and(|row| row.can_expire()) {
            true => self.index.expirations.insert((expires, seq)),
            false => self.index.expirations.remove(&(expires, seq)),
        };
        self.index_key(seq);
    }

    pub(crate) fn expires(&self, seq: Seq) -> Option<WallTime> {
        let expires = self.details(seq)?.details.expires_ms;
        (expires != WallTime::NONE).then_some(expires)
    }
}
