//! Remembers which workflow each step belongs to, so that no removal cuts a workflow in two. From feature level 10 on.
//!
//! A workflow is known by its last step. Tasks without a row here are connected only by their parent links.

use std::collections::BTreeSet;

use super::state::State;
use crate::index::Liveness;
use crate::model::{Feature, Seq, TaskRow, TaskState, WorkflowRow, charge};

impl TaskRow {
    pub(super) fn liveness(&self) -> Liveness {
        match self.finished_ms() {
            None => Liveness::Unfinished,
            Some(_) if self.state() == TaskState::Discarded && self.may_run() => {
                Liveness::DeadLetter
            }
            Some(_) => Liveness::Ended,
        }
    }
}

impl State {
    /// The last step of the task's workflow. It may have been deleted.
    pub(crate) fn workflow_of(&self, seq: Seq) -> Option<Seq> {
        self.tables.workflows.get(&seq).map(|row| row.workflow)
    }

    /// Whether a step other than this one is in one of these classes.
    pub(super) fn has_other_step(&self, seq: Seq, classes: &[Liveness]) -> bool {
        self.workflow_of(seq).is_some_and(|workflow| {
            let steps = |class: &Liveness| self.index.workflow_steps.of_class(workflow, *class);
            classes.iter().flat_map(steps).any(|other| other != seq)
        })
    }

    /// Assigns the tasks that a command has created, which are those after `last_seq`. A task joins the workflow of
    /// its parent. One without a parent starts a workflow if it, or a task below it, has an option of workflows.
    pub(crate) fn join_workflows(&mut self, last_seq: u64) {
        let links = &self.tables.links;
        if links.get_max().is_none_or(|(seq, _)| seq.0 <= last_seq)
            || !self.feature_level().has(Feature::WorkflowMembership)
        {
            return;
        }
        let new = links.range(Seq(last_seq + 1)..);
        let children = Vec::from_iter(new.filter_map(|(seq, row)| Some((*seq, row.parent?))));
        let mut above_option = BTreeSet::new();
        for (child, parent) in children.iter().rev() {
            if above_option.contains(child) || self.has_step_option(*child) {
                above_option.insert(*parent);
            }
        }
        for (seq, parent) in children {
            let starts = parent.0 > last_seq
                && self.parent(parent).is_none()
                && (above_option.contains(&parent) || self.has_step_option(parent));
            if starts && self.workflow_of(parent).is_none() {
                let (seq, workflow) = (parent, parent);
                self.insert_membership(WorkflowRow { seq, workflow });
            }
            if let Some(workflow) = self.workflow_of(parent) {
                self.insert_membership(WorkflowRow { seq, workflow });
            }
        }
    }

    /// The task must exist.
    pub(super) fn insert_membership(&mut self, row: WorkflowRow) {
        self.tables.workflows.set(row, &mut self.scratch);
        self.recharge(row.seq, 0, charge::WORKFLOW_BYTES);
        self.index_membership(row.seq);
        // The task is now a step, which reads results for longer.
        self.index_reader(row.seq);
    }

    pub(super) fn index_membership(&mut self, seq: Seq) {
        if let Some(workflow) = self.workflow_of(seq)
            && let Some(row) = self.tables.tasks.get(seq)
        {
            self.index.workflow_steps.set(workflow, seq, row.liveness());
            self.index_retention(workflow);
        }
    }

    /// Cleans up after a task that was just deleted.
    pub(super) fn delete_membership(&mut self, seq: Seq) {
        if let Some(row) = self.tables.workflows.take(&seq, &mut self.scratch) {
            self.index.workflow_steps.remove(row.workflow, seq);
            self.index_retention(row.workflow);
        }
    }
}
