//! Tells the tasks that a caller has seen from those that have changed since.

use serde::{Deserialize, Serialize};

use super::{Phase, TaskRow};

/// The state of the store that an action was decided on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen {
    pub revision: u64,
    /// The highest of the running tasks. A renewal raises a task's revision, but only a new attempt raises its token.
    pub lease_token: u64,
}

impl TaskRow {
    pub fn has_changed_since(&self, seen: Option<Seen>) -> bool {
        seen.is_some_and(|seen| {
            let is_same_attempt =
                matches!(&self.history().phase, Phase::Running(lease) if !lease.is_stopping) && self.history().token <= seen.lease_token;
            self.revision > seen.revision && !is_same_attempt
        })
    }
}
