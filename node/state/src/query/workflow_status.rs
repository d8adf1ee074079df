//! Sums up the steps of a workflow: does it need attention, and because of which step?

use serde::{Deserialize, Serialize};
use taskstore_proto::v1::WorkflowStatus;

use crate::data::{State, Status};
use crate::model::{Ending, Seq, Stage, TaskRow, TaskState, failure};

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
        let is_open = |row: &TaskRow| row.step().is_none_or(|step| step.stage == Stage::Open);
        let failing = (rows().find(|row| is_dead(row) && row.may_run() && is_open(row)))
            .or_else(|| rows().find(|row| is_dead(row)))
            .or_else(|| rows().find(|row| is_retrying(row)));
        let at_rest = match last.step().map(|step| self.workflow_status(step)) {
            None => self.legacy_status(last, steps),
            Some(Status::Running) => None,
            Some(Status::Stuck) => Some(WorkflowStatus::Stuck),
            Some(Status::Ended(Ending::Completed)) => Some(WorkflowStatus::Completed),
            Some(Status::Ended(Ending::Cancelled)) => Some(WorkflowStatus::Cancelled),
            Some(Status::Ended(Ending::Failed)) => Some(WorkflowStatus::Failed),
        };
        let status = at_rest.unwrap_or(match failing {
            Some(_) => WorkflowStatus::Failing,
            None => WorkflowStatus::Running,
        });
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
