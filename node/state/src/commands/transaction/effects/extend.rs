//! Extends the lease on a record or a task. Callers ask for it as a settle.

use serde::{Deserialize, Serialize};

use crate::commands::settle::Extend;
use crate::commands::transaction::context::{EffectError, HeldLease, WriteContext};
use crate::commands::transaction::effect_rule::{EffectRule, EffectTarget, PlannedEffect};
use crate::model::{LeaseRow, RecordRow};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ExtendLease {
    pub held: HeldLease,
    /// 0: as long as the lease was given for.
    pub lease_ms: u64,
}

impl EffectRule for ExtendLease {
    fn subject(&self) -> EffectTarget<'_> {
        match &self.held {
            HeldLease::Record { key, .. } => EffectTarget::Record(key),
            HeldLease::Task { id, .. } => EffectTarget::HeldTask {
                id,
                finishes: false,
            },
        }
    }

    fn check(&self, before: &WriteContext<'_>) -> Result<PlannedEffect, EffectError> {
        let lease_ms = self.lease_ms;
        match &self.held {
            HeldLease::Record { key, token } => {
                let (row, lease) = before.leased(key, *token)?;
                let lease_ms = match lease_ms {
                    0 => lease.lease_ms,
                    asked => asked,
                };
                let lease = LeaseRow {
                    deadline_ms: before.deadline_after(lease_ms),
                    ..lease.clone()
                };
                // The revision stays, so that nobody is woken.
                let row = RecordRow {
                    lease: Some(Box::new(lease)),
                    ..row.clone()
                };
                Ok(row.into())
            }
            HeldLease::Task { id, token } => {
                let lease = before.lease_on_task(id, *token);
                let extend = Extend { lease, lease_ms };
                Ok(PlannedEffect::Extend(extend.check(before.state)?))
            }
        }
    }
}
