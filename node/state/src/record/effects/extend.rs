//! Extends the lease on a record or a task. Callers ask for it as a settle.

use serde::{Deserialize, Serialize};

use super::before::{Before, Miss};
use super::{EffectRule, Step, Subject};
use crate::command::Extend;
use crate::record::command::Held;
use crate::record::row::{LeaseRow, RecordRow};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ExtendLease {
    pub held: Held,
    /// 0: as long as the lease was given for.
    pub lease_ms: u64,
}

impl EffectRule for ExtendLease {
    fn subject(&self) -> Subject<'_> {
        match &self.held {
            Held::Record { key, .. } => Subject::Record(key),
            Held::Task { id, .. } => Subject::HeldTask {
                id,
                finishes: false,
            },
        }
    }

    fn check(&self, before: &Before<'_>) -> Result<Step, Miss> {
        let lease_ms = self.lease_ms;
        match &self.held {
            Held::Record { key, token } => {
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
            Held::Task { id, token } => {
                let lease = before.lease_on_task(id, *token);
                let extend = Extend { lease, lease_ms };
                Ok(Step::Extend(extend.check(before.state)?))
            }
        }
    }
}
