//! Extends the lease on a record or task. The API exposes it as a settle.

use serde::{Deserialize, Serialize};

use crate::commands::settle::Extend;
use crate::commands::transaction::context::{EffectError, HeldLease, WriteContext};
use crate::commands::transaction::effect_rule::{EffectRule, EffectTarget, PlannedEffect};
use crate::model::{LeaseRow, RecordRow};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ExtendLease {
    pub held: HeldLease,
    /// 0 renews the lease for its original duration.
    pub lease_ms: u64,
}

impl EffectRule for ExtendLease {
    fn target(&self) -> EffectTarget<'_> {
        match &self.held {
            HeldLease::Record { key, .. } => EffectTarget::Record(key),
            HeldLease::Task { id, .. } => EffectTarget::HeldTask {
                id,
                finishes: false,
            },
        }
    }

    fn check(&self, context: &WriteContext<'_>) -> Result<PlannedEffect, EffectError> {
        let lease_ms = self.lease_ms;
        match &self.held {
            HeldLease::Record { key, token } => {
                let (row, lease) = context.leased(key, *token)?;
                let lease_ms = match lease_ms {
                    0 => lease.lease_ms,
                    requested => requested,
                };
                let lease = LeaseRow {
                    deadline_ms: context.deadline_after(lease_ms),
                    ..lease.clone()
                };
                // Keep the revision, so that no watcher is woken.
                let row = RecordRow {
                    lease: Some(Box::new(lease)),
                    ..row.clone()
                };
                Ok(row.into())
            }
            HeldLease::Task { id, token } => {
                let lease = context.lease_on_task(id, *token);
                let extend = Extend { lease, lease_ms };
                Ok(PlannedEffect::Extend(extend.check(context.state)?))
            }
        }
    }
}
