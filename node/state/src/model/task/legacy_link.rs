//! A task's place among dependencies that were created up to feature level 10. Frozen, like `legacy_workflows`.

use serde::{Deserialize, Serialize};

use crate::model::Seq;

/// Each part is stored as a row of its own.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LegacyLink {
    /// The task that depends on this one, and whether it has counted this one as finished.
    pub parent: Option<Seq>,
    pub has_counted: bool,
    /// Set if the task has or had children.
    pub children: Option<ChildCounts>,
    pub step: Option<LegacyStep>,
    /// The last step, which may have been deleted.
    pub workflow: Option<Seq>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChildCounts {
    pub unfinished: u32,
    pub failed: u32,
}

/// How a child counts for its parent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Counted {
    #[default]
    No,
    Unfinished,
    Failed,
}

impl ChildCounts {
    pub(crate) fn recount(self, from: Counted, to: Counted) -> ChildCounts {
        let moved =
            |count: u32, of| count.saturating_sub(u32::from(from == of)) + u32::from(to == of);
        ChildCounts {
            unfinished: moved(self.unfinished, Counted::Unfinished),
            failed: moved(self.failed, Counted::Failed),
        }
    }

    /// All children, counted as one.
    pub(crate) fn overall(self) -> Counted {
        match (self.unfinished, self.failed) {
            (1.., _) => Counted::Unfinished,
            (0, 1..) => Counted::Failed,
            (0, 0) => Counted::No,
        }
    }
}

/// A cleanup step, or one of the steps that share the same children.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LegacyStep {
    pub is_cleanup: bool,
    /// The step whose children this one shares, for as long as that exists.
    pub waits_with: Option<Seq>,
    /// How a completed cleanup step counts for its parent.
    pub passes_on: Counted,
}
