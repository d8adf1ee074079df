//! Extends the lease on a task and stores its progress, so that it commits together with the work.

use serde::{Deserialize, Serialize};

use crate::commands::{EffectError, EffectRule, EffectTarget, Extend, PlannedEffect, WriteContext};
use crate::model::{TaskId, Token};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ReportProgress {
    pub id: TaskId,
    pub token: Token,
    /// 0 renews the lease for its original duration.
    pub lease_ms: u64,
    pub progress: String,
}

impl EffectRule for ReportProgress {
    fn target(&self) -> EffectTarget<'_> {
        EffectTarget::HeldTask {
            id: &self.id,
            finishes: false,
        }
    }

    fn bytes(&self) -> usize {
        self.progress.len()
    }

    fn check(&self, context: &WriteContext<'_>) -> Result<PlannedEffect, EffectError> {
        let extend = Extend {
            lease: context.lease_on_task(&self.id, self.token),
            lease_ms: self.lease_ms,
        };
        let mut plan = extend.check(context.state)?;
        plan.progress.clone_from(&self.progress);
        Ok(PlannedEffect::Extend(plan))
    }
}
