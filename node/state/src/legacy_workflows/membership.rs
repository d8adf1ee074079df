//! Remembers which workflow each step belongs to, so that no removal cuts a workflow in two. From feature level 10 on.
//!
//! A workflow is known by its last step. Tasks without one are connected only by their parent links.

use std::collections::BTreeSet;

use crate::data::State;
use crate::index::Liveness;
use crate::model::{Feature, Seq};

impl State {
    /// The last step of the task's workflow. It may have been deleted.
    pub(super) fn workflow_of(&self, seq: Seq) -> Option<Seq> {
        self.link_of(seq)?.workflow
    }

    /// Whether a step other than this one is in one of these classes.
    pub(super) fn has_other_step(&self, seq: Seq, classes: &[Liveness]) -> bool {
        self.workflow_of(seq).is_some_and(|workflow| {
            let steps = |class: &Liveness| self.index.legacy.steps.of_class(workflow, *class);
            classes.iter().flat_map(steps).any(|other| other != seq)
        })
    }

    /// Assigns the tasks that a command has created, which are those after `last_seq`. A task joins the workflow of
    /// its parent. One without a parent starts a workflow if it, or a task below it, has an option of workflows.
    pub(crate) fn join_workflows(&mut self, last_seq: u64) {
        if !self.feature_level().has(Feature::WorkflowMembership) {
            return;
        }
        let new = self.index.legacy.tasks.after(last_seq);
        let children =
            Vec::from_iter(new.filter_map(|seq| Some((seq, self.link_of(seq)?.parent?))));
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
                self.insert_membership(parent, parent);
            }
            if let Some(workflow) = self.workflow_of(parent) {
                self.insert_membership(seq, workflow);
            }
        }
    }

    fn insert_membership(&mut self, seq: Seq, workflow: Seq) {
        self.change_link(seq, |link| link.workflow = Some(workflow));
        self.index_retention(workflow);
        // The task is now a step, which reads results for longer.
        self.index_reader(seq);
    }
}
