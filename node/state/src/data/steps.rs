//! Fan-out and cleanup steps.
//!
//! A task has one parent. In a fan-out, further steps *wait with* that parent: they share its children, and together
//! they are the *readers* of those children's results.
//!
//! A cleanup step runs whatever became of its children. Once it has completed, it counts for its parent as they would,
//! until they have all completed too.

use std::iter;

use super::state::State;
use crate::index::Need;
use crate::model::{Counted, Feature, ParentRow, Seq, StepOptions, StepRow, TaskState, charge};

impl State {
    /// Whether the rules for workflows apply to the task, as opposed to those for plain dependencies.
    pub(crate) fn is_step(&self, seq: Seq) -> bool {
        self.workflow_of(seq).is_some() || self.is_linked_step(seq)
    }

    /// Before feature level 10, only the options of a task and of its parent made it a step.
    pub(super) fn is_linked_step(&self, seq: Seq) -> bool {
        self.has_step_option(seq) || self.parent(seq).is_some_and(|it| self.has_step_option(it))
    }

    pub(super) fn has_step_option(&self, seq: Seq) -> bool {
        self.needs_success(seq) || self.tables.steps.contains_key(&seq)
    }

    pub(crate) fn is_cleanup(&self, seq: Seq) -> bool {
        self.step(seq).is_some_and(|row| row.is_cleanup)
    }

    pub(crate) fn step(&self, seq: Seq) -> Option<StepRow> {
        self.tables.steps.get(&seq).map(|row| **row)
    }

    pub(crate) fn waits_with(&self, seq: Seq) -> Option<Seq> {
        self.step(seq)?.waits_with
    }

    /// The parent of the tasks that this one waits for.
    pub(crate) fn owner_of_children(&self, seq: Seq) -> Seq {
        self.waits_with(seq).unwrap_or(seq)
    }

    pub(crate) fn child_counts(&self, seq: Seq) -> ParentRow {
        let owner = self.owner_of_children(seq);
        self.tables
            .parents
            .get(&owner)
            .map_or(ParentRow::empty(owner), |row| **row)
    }

    pub(super) fn readers(&self, parent: Seq) -> impl Iterator<Item = Seq> {
        iter::once(parent).chain(self.waiters(parent))
    }

    fn waiters(&self, seq: Seq) -> impl Iterator<Item = Seq> {
        self.index.waiters.after(seq, Seq::MIN)
    }

    /// Whether another step still depends on this one's children.
    pub(crate) fn is_shared(&self, seq: Seq) -> bool {
        let waiters = &self.index.waiters;
        waiters.has(seq, Need::Results) || waiters.has(seq, Need::Outcome)
    }

    pub(super) fn passed_on(&self, seq: Seq) -> Counted {
        self.step(seq).map_or(Counted::No, |row| row.passes_on)
    }

    /// Stores the options of a new task. The request that named another step has been validated.
    pub(crate) fn add_step(&mut self, seq: Seq, options: StepOptions) {
        if !options.is_set() {
            return;
        }
        let waits_with = options.waits_with.and_then(|id| {
            let namespace = self.index.queues[self.tables.tasks.get(seq)?.queue].namespace;
            let named = self.index.task(&self.tables.tasks, namespace, &id)?.seq;
            (named < seq).then_some(named)
        });
        if let Some(seq) = waits_with.filter(|named| self.step(*named).is_none()) {
            self.set_step(StepRow {
                seq,
                ..StepRow::default()
            });
        }
        self.set_step(StepRow {
            seq,
            is_cleanup: options.is_cleanup,
            waits_with,
            passes_on: Counted::No,
        });
    }

    pub(super) fn set_step(&mut self, row: StepRow) {
        if self.tables.steps.set(row, &mut self.scratch).is_none() {
            self.recharge(row.seq, 0, charge::STEP_BYTES);
        }
        self.index_reader(row.seq);
        self.index_child(row.seq);
        self.index_retention(row.seq);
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
        self.set_step(StepRow { passes_on, ..row });
        if let Some(parent) = parent {
            self.recount(parent, row.passes_on, passes_on);
        }
    }

    /// Cleans up after a task that was just deleted. For the steps that wait with it, it counts as a failed child.
    pub(super) fn delete_step(&mut self, seq: Seq) {
        let Some(row) = self.step(seq) else {
            return;
        };
        if let Some(named) = row.waits_with {
            self.index.waiters.remove(named, seq);
            self.index_retention(named);
            self.index_awaited(named);
        }
        self.tables.steps.take(&seq, &mut self.scratch);
        for waiter in Vec::from_iter(self.waiters(seq).filter_map(|it| self.step(it))) {
            self.index.waiters.remove(seq, waiter.seq);
            self.set_step(StepRow {
                waits_with: None,
                ..waiter
            });
            let is_pending = self
                .tables
                .tasks
                .get(waiter.seq)
                .is_some_and(|row| row.state() == TaskState::Pending);
            if is_pending && self.feature_level().has(Feature::WorkflowActions) {
                // Not even a cleanup step may run, because the steps before it go on.
                self.set_parent(ParentRow::empty(waiter.seq).recount(Counted::No, Counted::Failed));
                self.stop(waiter.seq);
            } else if self.need(waiter.seq) != Need::Nothing {
                self.recount(waiter.seq, Counted::No, Counted::Failed);
            }
        }
    }
}
