//! Exempts finished tasks from retention and eviction while other tasks depend on them. From feature level 5 on.
//!
//! The indexes here are functions of the rows, and each `index_*` method recomputes its entries from them. So a call
//! too many is harmless, and costs no pass over the children unless their retention really changes.

use crate::data::State;
use crate::index::{Child, Need};
use crate::model::{Counted, Direction, Feature, LegacyLink, Seq, TaskRow, TaskState};

/// Whether a task may still read the results of its children, as far as its own row says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reads {
    Yes,
    /// A step that has stopped may resume days later.
    IfStep,
    No,
}

impl State {
    /// Exempts all tasks that must be retained, after a snapshot is loaded or the rules have changed.
    pub(crate) fn retain_all_results(&mut self) {
        let tasks = self.index.legacy.tasks.clone();
        tasks.after(0).for_each(|seq| self.index_reader(seq));
        tasks.after(0).for_each(|seq| self.index_retention(seq));
    }

    pub(crate) fn index_retention(&mut self, seq: Seq) {
        let Some(row) = self.tables.tasks.get(seq).filter(|row| row.is_over()) else {
            return;
        };
        let direction = match self.is_retained(row) {
            true => Direction::Remove,
            false => Direction::Add,
        };
        self.index.track_retention(direction, row);
        self.update_overfull(row.queue);
    }

    /// Indexes what a task needs from the children that it waits for, and retains or releases that.
    pub(super) fn index_reader(&mut self, reader: Seq) {
        let Some(owner) = self.waits_with(reader) else {
            return self.index_awaited(reader);
        };
        self.index
            .legacy
            .waiters
            .set(owner, reader, self.need(reader));
        self.index_retention(owner);
        self.index_awaited(owner);
    }

    pub(super) fn index_awaited(&mut self, parent: Seq) {
        let is_awaited = self
            .link_of(parent)
            .is_some_and(|link| link.children.is_some())
            && (self.awaits_results(parent)
                || self.index.legacy.waiters.has(parent, Need::Results));
        if is_awaited == self.are_results_awaited(parent) {
            return;
        }
        match is_awaited {
            true => self.index.legacy.awaited.insert(parent.0),
            false => self.index.legacy.awaited.remove(parent.0),
        }
        for child in Vec::from_iter(self.index.legacy.children.of_class(parent, Child::Done)) {
            self.index_retention(child);
        }
    }

    /// Lets go of the children of a task that was just deleted. They may no longer be steps.
    pub(super) fn release_children(&mut self, parent: Seq) {
        self.index_awaited(parent);
        for child in Vec::from_iter(self.index.legacy.children.after(parent, Seq::MIN)) {
            self.pass_children_on(child);
            self.index_reader(child);
        }
    }

    fn is_retained(&self, row: &TaskRow) -> bool {
        let is_awaited = self.feature_level().has(Feature::RetainChildResults)
            && row.state() == TaskState::Completed
            && self
                .parent(row.seq)
                .is_some_and(|it| self.are_results_awaited(it));
        is_awaited
            || self.passed_on(row.seq) != Counted::No
            || self.is_shared(row.seq)
            || self.is_kept(row)
    }

    /// The completed children that a task reads, unless they are retained already.
    pub(crate) fn unretained_results(&self, reader: Seq) -> impl Iterator<Item = &TaskRow> {
        let owner = self.owner_of_children(reader);
        let has_any = self.feature_level().has(Feature::RetainChildResults)
            && !self.are_results_awaited(owner);
        let children = has_any.then(|| self.children_of(owner, Child::Done));
        let children = children.into_iter().flatten();
        children.filter(|row| !self.is_retained(row))
    }

    pub(super) fn are_results_awaited(&self, parent: Seq) -> bool {
        self.index.legacy.awaited.contains(parent.0)
    }

    /// The task for whose sake this one's result would be retained: its parent, or itself as a workflow's last step.
    pub(crate) fn legacy_result_keeper(&self, seq: Seq, link: &LegacyLink) -> Option<Seq> {
        match link.parent {
            Some(parent) => self.are_results_awaited(parent).then_some(parent),
            None => self.is_kept_once_completed(seq).then_some(seq),
        }
    }

    pub(super) fn need(&self, seq: Seq) -> Need {
        match self.passed_on(seq) {
            _ if self.awaits_results(seq) => Need::Results,
            Counted::Unfinished | Counted::Failed => Need::Outcome,
            Counted::No => Need::Nothing,
        }
    }

    fn awaits_results(&self, seq: Seq) -> bool {
        match self.tables.tasks.get(seq).map(|row| row.reads()) {
            Some(Reads::Yes) => true,
            Some(Reads::IfStep) if self.feature_level().has(Feature::NeededResults) => {
                self.is_legacy_step(seq)
            }
            Some(Reads::IfStep) => self.needs_success(seq),
            Some(Reads::No) | None => false,
        }
    }
}

impl TaskRow {
    pub(super) fn reads(&self) -> Reads {
        match self.finished_ms() {
            None => Reads::Yes,
            Some(_) if self.may_run() => Reads::IfStep,
            Some(_) => Reads::No,
        }
    }

    /// Whether the task has finished and cannot be retried.
    pub(super) fn is_over(&self) -> bool {
        self.reads() == Reads::No
    }
}
