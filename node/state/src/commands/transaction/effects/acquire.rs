//! Acquires the lease on a record, creating the record if necessary.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use crate::commands::{EffectError, EffectRule, EffectTarget, PlannedEffect, WriteContext};
use crate::data::State;
use crate::model::{Feature, Key, LeaseEnd, LeaseRow, Name, RecordRow};
use crate::validate::{Fields, Invalid};
use limits::LEASE_MS_DEFAULT;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Acquire {
    pub key: Key,
    pub holder: String,
    pub lease_ms: u64,
    /// Deletes the record when the lease ends. Otherwise its value remains for the next holder.
    pub ephemeral: bool,
}

impl Acquire {
    pub fn read(at: Fields, acquire: v1::Acquire) -> Result<Acquire, Invalid> {
        Ok(Acquire {
            key: at.key("key", &acquire.key)?,
            holder: acquire.holder,
            lease_ms: match acquire.lease_ms {
                0 => LEASE_MS_DEFAULT,
                requested => requested,
            },
            ephemeral: acquire.ephemeral,
        })
    }
}

impl EffectRule for Acquire {
    fn target(&self) -> EffectTarget<'_> {
        EffectTarget::Record(&self.key)
    }

    fn may_grow(&self, state: &State, namespace: &Name) -> bool {
        state.record(namespace, &self.key).is_none()
    }

    fn check(&self, context: &WriteContext<'_>) -> Result<PlannedEffect, EffectError> {
        let found = context.writable(&self.key)?;
        let has_value = found.is_some_and(|row| !row.is_lease_only());
        let row = found.cloned();
        let row = row.unwrap_or_else(|| context.new_row(&self.key, b""));
        let lease = LeaseRow {
            token: context.state.revision(),
            deadline_ms: context.deadline_after(self.lease_ms),
            lease_ms: self.lease_ms,
            holder: self.holder.as_str().into(),
            end: match self.ephemeral {
                true => LeaseEnd::Drop,
                false
                    if has_value
                        || !context.state.feature_level().has(Feature::RemoveEmptyLocks) =>
                {
                    LeaseEnd::Keep
                }
                false => LeaseEnd::DropUnlessPut,
            },
        };
        let row = RecordRow {
            revision: context.state.revision(),
            lease: Some(Box::new(lease)),
            ..row
        };
        Ok(row.into())
    }
}
