//! Gives up a task whose payload is damaged on every member. The task stays as a record of the loss.

use crate::data::State;
use crate::model::{Phase, Seq, failure};

impl State {
    /// Does nothing if the task has no payload any more.
    pub(super) fn lose_payload(&mut self, seq: Seq) {
        if self.tables.payload(seq.0).is_none() {
            return;
        }
        let finished_ms = self.now().wall_time_ms;
        let error_before = self.update(seq, |row| {
            let history = row.history_mut();
            history.phase = Phase::Discarded { finished_ms };
            history.error.replace(failure::PAYLOAD_LOST.into())
        });
        self.record_outcome(seq, error_before.flatten(), Some(finished_ms));
    }
}
