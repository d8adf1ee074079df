//! The indexes of `legacy_workflows`. Frozen, like that module.

use super::relation::{Relation, class};
use crate::model::{Counted, Direction, LegacyLink, TaskRow, TaskState};
use crate::queue::SeqSet;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LegacyIndex {
    /// All tasks that have a `LegacyLink`, and how many of them are unfinished.
    pub tasks: SeqSet,
    pub unfinished: u64,
    pub children: Relation<Child>,
    /// The steps of each workflow, by its last step.
    pub steps: Relation<Liveness>,
    /// The steps that wait with each step. This and the next depend on several tasks, so `track` leaves them out.
    pub waiters: Relation<Need>,
    /// The parents whose children's results some task may still read.
    pub awaited: SeqSet,
}

/// A child, as its parent sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Child {
    /// It has not completed, or is a cleanup step that passes on such a child of its own.
    Open,
    Done,
}
class!(Child::Done, Child);

/// What a step still needs from the children that it shares with another step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Need {
    Results,
    /// It is a completed cleanup step, and counts for its parent as they would.
    Outcome,
    Nothing,
}
class!(Need::Nothing, Need);

/// A step, as its workflow sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Liveness {
    Unfinished,
    /// It can be redriven.
    DeadLetter,
    Ended,
}
class!(Liveness::Ended, Liveness);

impl Liveness {
    pub const LIVE: [Liveness; 2] = [Liveness::Unfinished, Liveness::DeadLetter];

    pub fn of(row: &TaskRow) -> Liveness {
        match row.finished_ms() {
            None => Liveness::Unfinished,
            Some(_) if row.state() == TaskState::Discarded && row.may_run() => Liveness::DeadLetter,
            Some(_) => Liveness::Ended,
        }
    }
}

impl LegacyIndex {
    pub(super) fn track(&mut self, direction: Direction, row: &TaskRow, link: &LegacyLink) {
        self.tasks.track(direction, row.seq);
        direction.count(&mut self.unfinished, row.finished_ms().is_none().into());
        if let Some(parent) = link.parent {
            let class = match (row.state(), link.step.unwrap_or_default().passes_on) {
                (TaskState::Completed, Counted::No) => Child::Done,
                _ => Child::Open,
            };
            self.children.track(direction, parent, row.seq, class);
        }
        if let Some(workflow) = link.workflow {
            self.steps
                .track(direction, workflow, row.seq, Liveness::of(row));
        }
    }
}
