//! Decides which finished tasks retention, eviction and routine deletes must keep for a workflow.
//!
//! A workflow is *live* while a step is unfinished, or is a dead letter that can be redriven.

use std::iter;

use crate::data::State;
use crate::index::Liveness;
use crate::model::{Counted, Feature, Seq, TaskRow, TaskState};

impl State {
    /// Whether a routine delete must keep the task.
    pub(crate) fn is_spared(&self, row: &TaskRow) -> bool {
        let is_result = row.state() == TaskState::Completed
            && (self.is_needed_result(row.seq) || self.is_shared(row.seq));
        is_result || self.is_kept(row)
    }

    /// Whether a delete that may be an erasure must keep the task, because its workflow is still running.
    pub(crate) fn is_in_use(&self, row: &TaskRow) -> bool {
        let is_running = || match self.workflow_of(row.seq) {
            Some(_) => self.has_other_step(row.seq, &[Liveness::Unfinished]),
            // While a branch of a fan-out is unfinished, so is the step after it.
            None => iter::successors(self.parent(row.seq), |it| self.parent(*it))
                .take(2)
                .filter_map(|seq| self.tables.tasks.get(seq))
                .any(|row| row.finished_ms().is_none()),
        };
        self.is_spared(row) && is_running()
    }

    /// Whether a finished step holds a live workflow together. Only *another* step can keep it, so all go in the end.
    pub(crate) fn is_kept(&self, row: &TaskRow) -> bool {
        row.finished_ms().is_some()
            && self.has_other_step(row.seq, &Liveness::LIVE)
            && (self.names_workflow(row.seq, row.state() == TaskState::Completed)
                || row.is_stopped() && row.may_run()
                || self.is_shared(row.seq))
    }

    /// Whether retention may take only the payload of a task that could be retried, because other steps depend on it.
    pub(crate) fn outlives_its_payload(&self, seq: Seq) -> bool {
        self.row(seq).is_some_and(|row| {
            row.legacy_link().is_some() && (self.is_shared(seq) || self.is_kept(row))
        })
    }

    /// Whether the task would be kept as a last step if it completed now.
    pub(super) fn is_kept_once_completed(&self, seq: Seq) -> bool {
        self.names_workflow(seq, true) && self.has_other_step(seq, &Liveness::LIVE)
    }

    /// The last step that a redrive of this one would take out of the history.
    pub(super) fn last_step_to_keep(&self, seq: Seq) -> Option<&TaskRow> {
        let last = self.tables.tasks.get(self.workflow_of(seq)?)?;
        let is_history = last.is_over() && !self.is_kept(last);
        let is_completed = last.state() == TaskState::Completed;
        (is_history && self.names_workflow(last.seq, is_completed)).then_some(last)
    }

    /// A last step that has completed without `cleanup` has handled all failures, so it frees its result and its id.
    fn names_workflow(&self, seq: Seq, is_completed: bool) -> bool {
        self.workflow_of(seq) == Some(seq) && (!is_completed || self.is_cleanup(seq))
    }

    /// Whether the task has completed, and deleting it would count as a failure for the steps after it.
    pub(crate) fn is_needed_result(&self, seq: Seq) -> bool {
        self.is_result_for(seq, State::is_legacy_step)
    }

    /// Whether the task keeps its queue from being deleted. Only the options of the next step decide that.
    pub(crate) fn blocks_queue_deletion(&self, row: &TaskRow) -> bool {
        row.state() == TaskState::Completed
            && (self.is_result_for(row.seq, State::is_linked_step) || self.is_shared(row.seq))
    }

    fn is_result_for(&self, seq: Seq, is_step: fn(&State, Seq) -> bool) -> bool {
        let Some(parent) = self.parent(seq) else {
            return false;
        };
        let row = self.tables.tasks.get(seq);
        self.feature_level().has(Feature::NeededResults)
            && row.is_some_and(|row| row.state() == TaskState::Completed)
            && (is_step(self, parent) && self.are_results_awaited(parent)
                || self.passed_on(seq) != Counted::No)
    }
}
