//! Extends the lease on a task and stores its progress, so that a checkpoint commits together with the work.

use serde::{Deserialize, Serialize};

use super::before::{Before, Miss};
use super::{EffectRule, Step, Subject};
use crate::command::Extend;
use crate::id::{TaskId, Token};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ReportProgress {
    pub id: TaskId,
    pub token: Token,
    /// 0 renews the lease for its original duration.
    pub lease_ms: u64,
    pub progress: String,
}

impl EffectRule for ReportProgress {
    fn subject(&self) -> Subject<'_> {
        Subject::HeldTask {
            id: &self.id,
            finishes: false,
        }
    }

    fn bytes(&self) -> usize {
        self.progress.len()
    }

    fn check(&self, before: &Before<'_>) -> Result<Step, Miss> {
        let extend = Extend {
            lease: before.lease_on_task(&self.id, self.token),
            lease_ms: self.lease_ms,
        };
        let mut plan = extend.check(before.state)?;
        plan.progress.clone_from(&self.progress);
        Ok(Step::Extend(plan))
    }
}
