//! Finds the steps of joins and workflows, and counts them. Each entry depends on one step only.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use super::relation::{Relation, class};
use crate::format::visit;
use crate::model::{
    Cancel, Direction, Progress, Seq, Stage, Step, TaskRow, TaskState, WallTime, When,
};
use crate::queue::SeqSet;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct WorkflowIndex {
    /// The children of each join.
    pub children: Relation<ChildStep>,
    /// The steps that wait with the owner of each join.
    waiters: BTreeSet<(Seq, Seq)>,
    /// The steps of each workflow.
    pub steps: Relation<DeadLetter>,
    counts: BTreeMap<Seq, Counts>,
    /// The last steps of open workflows that are at rest, and since when.
    pub at_rest: BTreeSet<(WallTime, Seq)>,
    pub closing: SeqSet,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChildStep {
    Unended,
    Succeeded,
    Failed,
    FailedForGood,
}
class!(ChildStep::FailedForGood, ChildStep);

/// What a step means for the status of its workflow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeadLetter {
    No,
    Retriable,
    FinalCleanup,
    Final,
}
class!(DeadLetter::Final, DeadLetter);

/// Of the join that a step owns.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub unended: u32,
    pub failed: u32,
    pub cancelled_readers: u32,
    /// For a last step, the size of its workflow.
    pub steps: u32,
}

impl WorkflowIndex {
    pub fn counts(&self, owner: Seq) -> Counts {
        self.counts.get(&owner).copied().unwrap_or_default()
    }

    pub fn readers(&self, owner: Seq) -> impl Iterator<Item = Seq> {
        let waiters = self.waiters.range((owner, Seq::MIN)..=(owner, Seq::MAX));
        let waiters = waiters.inspect(|_| visit()).map(|(_, waiter)| *waiter);
        std::iter::once(owner).chain(waiters)
    }

    /// The children that a cancel or a retry may still concern.
    pub fn open_children(&self, owner: Seq) -> impl Iterator<Item = Seq> {
        let classes = [ChildStep::Unended, ChildStep::Failed].into_iter();
        classes.flat_map(move |class| self.children.of_class(owner, class))
    }

    pub(super) fn track(&mut self, direction: Direction, row: &TaskRow, step: &Step) {
        let (seq, is_open) = (row.seq, step.stage == Stage::Open);
        let dead_letter = match row.state() {
            TaskState::Discarded if is_open && row.may_run() => DeadLetter::Retriable,
            TaskState::Discarded if step.when == When::Cleanup => DeadLetter::FinalCleanup,
            TaskState::Discarded => DeadLetter::Final,
            _ => DeadLetter::No,
        };
        self.steps.track(direction, step.workflow, seq, dead_letter);
        self.count(direction, step.workflow, |it| &mut it.steps);
        if let Some(owner) = step.waits_with {
            direction.entry(&mut self.waiters, (owner, seq));
        }
        if step.cancel != Cancel::No {
            self.count(direction, row.join(), |it| &mut it.cancelled_readers);
        }
        let Some(parent) = step.parent else {
            match (step.stage, row.finished_ms()) {
                (Stage::Open, Some(since)) => direction.entry(&mut self.at_rest, (since, seq)),
                (Stage::Closing, _) => self.closing.track(direction, seq),
                _ => {}
            }
            return;
        };
        let class = match row.progress() {
            Progress::Unended => ChildStep::Unended,
            Progress::Succeeded => ChildStep::Succeeded,
            Progress::Failed(_) if is_open => ChildStep::Failed,
            Progress::Failed(_) => ChildStep::FailedForGood,
        };
        self.children.track(direction, parent, seq, class);
        match class {
            ChildStep::Unended => self.count(direction, parent, |it| &mut it.unended),
            ChildStep::Failed | ChildStep::FailedForGood => {
                self.count(direction, parent, |it| &mut it.failed)
            }
            ChildStep::Succeeded => {}
        }
    }

    fn count(&mut self, direction: Direction, owner: Seq, counter: fn(&mut Counts) -> &mut u32) {
        match (direction, self.counts.entry(owner)) {
            (Direction::Add, entry) => *counter(entry.or_default()) += 1,
            (Direction::Remove, Entry::Occupied(mut entry)) => {
                *counter(entry.get_mut()) -= 1;
                if *entry.get() == Counts::default() {
                    entry.remove();
                }
            }
            (Direction::Remove, Entry::Vacant(_)) => {}
        }
    }
}
