//! Sums up the steps of a workflow: does it need attention, and because of which step?

use serde::{Deserialize, Serialize};
use taskstore_proto::v1::WorkflowStatus;

use crate::data::State;
use crate::model::{Seq, TaskRow, TaskState, failure};

const ERROR_BYTES_MAX: usize = 256;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct WorkflowSummary {
    #[serde(with = "status_number")]
    pub status: WorkflowStatus,
    /// A dead-lettered step, or else one that is being retried. Empty if the workflow has completed.
    pub failing_step: String,
    pub failing_error: String,
}

impl State {
    pub(super) fn summary(&self, last: &TaskRow, steps: &[Seq]) -> WorkflowSummary {
        let rows = || steps.iter().filter_map(|seq| self.tables.tasks.get(*seq));
        let is_dead = |row: &TaskRow| row.state() == TaskState::Discarded;
        let dead_letter = rows().find(|row| is_dead(row) && row.may_run());
        let failing = dead_letter
            .or_else(|| rows().find(|row| is_dead(row)))
            .or_else(|| rows().find(|row| is_retrying(row)));
        let is_unfinished = rows().any(|row| row.finished_ms().is_none());
        // A cleanup step completes whatever became of the others.
        let has_ended_well = last.state() == TaskState::Completed
            && !(self.is_cleanup(last.seq) && self.child_counts(last.seq).failed > 0);
        let is_cancelled = |row: &TaskRow| row.state() == TaskState::Cancelled && !row.is_stopped();
        let status = match () {
            () if is_unfinished && failing.is_some() => WorkflowStatus::Failing,
            () if is_unfinished => WorkflowStatus::Running,
            () if has_ended_well => WorkflowStatus::Completed,
            () if dead_letter.is_some() => WorkflowStatus::Stuck,
            () if rows().any(|row| is_cancelled(row)) => WorkflowStatus::Cancelled,
            () => WorkflowStatus::Failed,
        };
        let failing = failing.filter(|_| status != WorkflowStatus::Completed);
        WorkflowSummary {
            status,
            failing_step: failing.map_or_else(String::new, |row| row.id.to_text()),
            failing_error: failing.map_or_else(String::new, |row| short_error(row)),
        }
    }
}

/// A step that was only released or delayed has not failed.
fn is_retrying(row: &TaskRow) -> bool {
    let history = row.history();
    row.finished_ms().is_none() && history.has_failed()
}

pub(super) fn short_error(row: &TaskRow) -> String {
    let error = failure::message(row.history().error.as_deref().unwrap_or_default());
    error[..error.floor_char_boundary(ERROR_BYTES_MAX)].into()
}

/// A status of a later version reads as unspecified.
mod status_number {
    use serde::{Deserialize, Deserializer, Serializer};
    use taskstore_proto::v1::WorkflowStatus;

    pub fn serialize<S: Serializer>(status: &WorkflowStatus, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_i32(*status as i32)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<WorkflowStatus, D::Error> {
        i32::deserialize(from).map(|number| number.try_into().unwrap_or_default())
    }
}
