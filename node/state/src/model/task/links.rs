//! The rows that relate tasks to each other: groups, dependencies and unique keys. Tasks without them use no memory
//! here.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::numbers::{QueueId, Seq};

/// A group's position in the fair queuing rotation: the revision at which it joined or was last served, and that task's
/// position in its claim. The lowest goes first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Turn {
    pub revision: u64,
    pub position: u32,
}

impl Turn {
    pub const LAST: Turn = Turn {
        revision: u64::MAX,
        position: u32::MAX,
    };
}

/// A group has this row while it has unfinished tasks. Persisted as postcard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TurnRow {
    pub queue: QueueId,
    pub group: Arc<str>,
    pub turn: Turn,
}

/// Persisted as postcard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinksRow {
    pub seq: Seq,
    pub group: Option<Arc<str>>,
    /// The task that depends on this one, and whether it has counted this one as finished.
    pub parent: Option<Seq>,
    pub has_counted: bool,
}

/// A task that has or had children. Persisted as postcard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParentRow {
    pub seq: Seq,
    /// The number of unfinished children.
    pub children: u32,
    pub failed: u32,
}

/// How a child counts in its parent's `ParentRow`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Counted {
    #[default]
    No,
    Unfinished,
    Failed,
}

impl ParentRow {
    pub(crate) fn empty(seq: Seq) -> ParentRow {
        ParentRow {
            seq,
            children: 0,
            failed: 0,
        }
    }

    pub(crate) fn recount(self, from: Counted, to: Counted) -> ParentRow {
        let moved =
            |count: u32, of| count.saturating_sub(u32::from(from == of)) + u32::from(to == of);
        ParentRow {
            seq: self.seq,
            children: moved(self.children, Counted::Unfinished),
            failed: moved(self.failed, Counted::Failed),
        }
    }

    /// All children, counted as one.
    pub(crate) fn overall(self) -> Counted {
        match (self.children, self.failed) {
            (1.., _) => Counted::Unfinished,
            (0, 1..) => Counted::Failed,
            (0, 0) => Counted::No,
        }
    }
}

/// A cleanup step, or one of the steps that share the same children. Persisted as postcard.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepRow {
    pub seq: Seq,
    pub is_cleanup: bool,
    /// The step whose children this one shares, for as long as that exists.
    pub waits_with: Option<Seq>,
    /// How a completed cleanup step counts for its parent.
    pub passes_on: Counted,
}

/// Never changes. Persisted as postcard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkflowRow {
    pub seq: Seq,
    /// The last step, which may have been deleted.
    pub workflow: Seq,
}

/// A separate row, so that tasks without a unique key use no memory for it. Persisted as postcard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UniqueKeyRow {
    pub seq: Seq,
    pub key: Arc<str>,
}
