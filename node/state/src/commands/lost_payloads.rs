//! Dead-letters a task whose payload is damaged on every member. The task stays as a record of the loss.

use crate::data::State;
use crate::model::{Feature, Phase, Seq, TaskState, failure};

impl State {
    /// Does nothing if the task has no payload any more. A completed task stays completed, a running one may still
    /// complete, and a step fails only in its turn.
    pub(super) fn lose_payload(&mut self, seq: Seq) {
        let (now, row) = (self.now(), self.row(seq));
        let Some((row, task_state)) = row.map(|row| (row, row.state())) else {
            return;
        };
        let awaits_turn =
            row.step().is_some() && matches!(task_state, TaskState::Pending | TaskState::Cancelled);
        if task_state == TaskState::Running && now.level.has(Feature::RunWithoutPayload) {
            self.update(seq, |row| {
                let (lease_ms, history) = (row.lease_ms, row.history_mut());
                history.has_payload = false;
                // The stored form has no other way to name the duration.
                if let Phase::Running(running) = &mut history.phase
                    && running.granted_ms == 0
                {
                    running.granted_ms = lease_ms;
                }
            });
        } else if row.may_run() && !awaits_turn {
            let error_before = self.update(seq, |row| {
                let history = row.history_mut();
                (history.phase, history.has_payload) = (now.discarded(), false);
                history.error.replace(failure::PAYLOAD_LOST.into())
            });
            self.record_outcome(seq, error_before.flatten(), Some(now.wall_time_ms));
        } else if row.payload().is_some() {
            self.drop_payload(seq);
        }
    }
}
