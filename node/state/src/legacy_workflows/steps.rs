//! Fan-out and cleanup steps.
//!
//! A task has one parent. In a fan-out, further steps *wait with* that parent: they share its children, and together
//! they are the *readers* of those children's results.
//!
//! A cleanup step runs whatever became of its children. Once it has completed, it counts for its parent as they would,
//! until they have all completed too.

use std::iter;

use crate::data::State;
use crate::index::Need;
use crate::model::{ChildCounts, Counted, Feature, LegacyStep, Seq, StepOptions, TaskState, When};

impl State {
    /// Whether the rules for workflows apply to the task, as opposed to those for plain dependencies.
    pub(crate) fn is_legacy_step(&self, seq: Seq) -> bool {
        self.workflow_of(seq).is_some() || self.is_linked_step(seq)
    }

    /// Before feature level 10, only the options of a task and of its parent made it a step.
    pub(super) fn is_linked_step(&self, seq: Seq) -> bool {
        self.has_step_option(seq) || self.parent(seq).is_some_and(|it| self.has_step_option(it))
    }

    pub(super) fn has_step_option(&self, seq: Seq) -> bool {
        self.needs_success(seq) || self.step(seq).is_some()
    }

    pub(super) fn is_cleanup(&self, seq: Seq) -> bool {
        self.step(seq).is_some_and(|row| row.is_cleanup)
    }

    pub(super) fn step(&self, seq: Seq) -> Option<LegacyStep> {
        self.link_of(seq)?.step
    }

    pub(super) fn waits_with(&self, seq: Seq) -> Option<Seq> {
        self.step(seq)?.waits_with
    }

    /// The parent of the tasks that this one waits for.
    pub(crate) fn owner_of_children(&self, seq: Seq) -> Seq {
        self.waits_with(seq).unwrap_or(seq)
    }

    pub(crate) fn child_counts(&self, seq: Seq) -> ChildCounts {
        let link = self.link_of(self.owner_of_children(seq));
        link.and_then(|link| link.children).unwrap_or_default()
    }

    pub(super) fn readers(&self, parent: Seq) -> impl Iterator<Item = Seq> {
        iter::once(parent).chain(self.waiters(parent))
    }

    fn waiters(&self, seq: Seq) -> impl Iterator<Item = Seq> {
        self.index.legacy.waiters.after(seq, Seq::MIN)
    }

    /// Whether another step still depends on this one's children.
    pub(super) fn is_shared(&self, seq: Seq) -> bool {
        let waiters = &self.index.legacy.waiters;
        waiters.has(seq, Need::Results) || waiters.has(seq, Need::Outcome)
    }

    pub(super) fn passed_on(&self, seq: Seq) -> Counted {
        self.step(seq).map_or(Counted::No, |row| row.passes_on)
    }

    /// Stores the options of a new task. The request that named another step has been validated.
    pub(super) fn add_legacy_step(
        &mut self,
        seq: Seq,
        waits_with: Option<Seq>,
        options: &StepOptions,
    ) {
        let waits_with =
            waits_with.filter(|named| self.row(*named).is_some_and(|row| row.step().is_none()));
        if let Some(named) = waits_with.filter(|named| self.step(*named).is_none()) {
            self.set_legacy_step(named, LegacyStep::default());
        }
        let step = LegacyStep {
            is_cleanup: options.when == When::Cleanup,
            waits_with,
            passes_on: Counted::No,
        };
        self.set_legacy_step(seq, step);
    }

    fn set_legacy_step(&mut self, seq: Seq, step: LegacyStep) {
        self.change_link(seq, |link| link.step = Some(step));
        self.index_reader(seq);
        self.index_retention(seq);
    }

    /// If the task is a cleanup step, updates how it counts for its parent. It must have completed.
    pub(super) fn pass_children_on(&mut self, seq: Seq) {
        let Some(row) = self.step(seq).filter(|row| row.is_cleanup) else {
            return;
        };
        let parent = self.parent(seq);
        let passes_on = parent.map_or(Counted::No, |_| self.child_counts(seq).overall());
        if passes_on == row.passes_on {
            return;
        }
        self.steps_moved += 1;
        self.set_legacy_step(seq, LegacyStep { passes_on, ..row });
        if let Some(parent) = parent {
            self.recount(parent, row.passes_on, passes_on);
        }
    }

    /// Cleans up after a task that was just deleted. For the steps that wait with it, it counts as a failed child.
    pub(super) fn delete_step(&mut self, seq: Seq, step: LegacyStep) {
        if let Some(named) = step.waits_with {
            self.index.legacy.waiters.remove(named, seq);
            self.index_retention(named);
            self.index_awaited(named);
        }
        for (waiter, step) in Vec::from_iter(
            self.waiters(seq)
                .filter_map(|it| Some((it, self.step(it)?))),
        ) {
            self.index.legacy.waiters.remove(seq, waiter);
            self.set_legacy_step(
                waiter,
                LegacyStep {
                    waits_with: None,
                    ..step
                },
            );
            let is_pending = self
                .row(waiter)
                .is_some_and(|row| row.state() == TaskState::Pending);
            if is_pending && self.feature_level().has(Feature::WorkflowActions) {
                // Not even a cleanup step may run, because the steps before it go on.
                self.set_child_counts(
                    waiter,
                    ChildCounts::default().recount(Counted::No, Counted::Failed),
                );
                self.stop(waiter);
            } else if self.need(waiter) != Need::Nothing {
                self.recount(waiter, Counted::No, Counted::Failed);
            }
        }
    }
}
