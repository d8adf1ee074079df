//! Shows a task and its workflow to callers.

use taskstore_proto::v1::{self, Cause, WorkflowStatus};

use crate::data::State;
use crate::model::{LegacyLink, Seq, TaskRow, TaskState, failure};

impl State {
    pub(crate) fn view_legacy_link(&self, row: &TaskRow, link: &LegacyLink, task: &mut v1::Task) {
        let (counts, step) = (self.child_counts(row.seq), link.step.unwrap_or_default());
        (task.parent, task.waits_with) = (self.id_of(link.parent), self.id_of(step.waits_with));
        (task.children, task.children_failed) = (counts.unfinished, counts.failed);
        (task.step, task.cleanup) = (self.is_legacy_step(row.seq), step.is_cleanup);
        let error = row.history().error.as_deref().filter(|_| row.is_stopped());
        if let Some(failed) = error.and_then(|it| it.strip_prefix(failure::STOPPED)) {
            (task.cause, task.failed_step) = (Cause::FailedStep.into(), failed.into());
        }
    }

    /// `None` while a step is unfinished.
    pub(crate) fn legacy_status(&self, last: &TaskRow, steps: &[Seq]) -> Option<WorkflowStatus> {
        let any =
            |is_it: fn(&TaskRow) -> bool| steps.iter().filter_map(|seq| self.row(*seq)).any(is_it);
        // A cleanup step completes whatever became of the others.
        let has_ended_well = last.state() == TaskState::Completed
            && !(self.is_cleanup(last.seq) && self.child_counts(last.seq).failed > 0);
        Some(match () {
            () if any(|row| row.finished_ms().is_none()) => return None,
            () if has_ended_well => WorkflowStatus::Completed,
            () if any(|row| row.state() == TaskState::Discarded && row.may_run()) => {
                WorkflowStatus::Stuck
            }
            () if any(|row| row.state() == TaskState::Cancelled && !row.is_stopped()) => {
                WorkflowStatus::Cancelled
            }
            () => WorkflowStatus::Failed,
        })
    }

    /// How many unfinished tasks still follow these rules.
    pub fn unfinished_legacy_steps(&self) -> u64 {
        self.index.legacy.unfinished
    }
}
