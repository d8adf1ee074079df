//! Sets the value of a record.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use crate::commands::{EffectError, EffectRule, EffectTarget, PlannedEffect, WriteContext};
use crate::model::{Key, RecordRow};
use crate::validate::{Fields, Invalid};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Put {
    pub key: Key,
    pub value: Bytes,
    /// 0 means no TTL.
    pub ttl_ms: u64,
}

impl Put {
    pub fn read(at: Fields, put: v1::Put) -> Result<Put, Invalid> {
        Ok(Put {
            key: at.key("key", &put.key)?,
            value: put.value,
            ttl_ms: put.ttl_ms,
        })
    }
}

impl EffectRule for Put {
    fn target(&self) -> EffectTarget<'_> {
        EffectTarget::Record(&self.key)
    }

    fn bytes(&self) -> usize {
        self.value.len()
    }

    fn adds_data(&self) -> bool {
        true
    }

    fn check(&self, context: &WriteContext<'_>) -> Result<PlannedEffect, EffectError> {
        let found = context.writable(&self.key)?;
        let row = RecordRow {
            end_ms: context.end_after(self.ttl_ms),
            lease: found.and_then(|row| context.lease_after_put(row)),
            ..context.new_row(&self.key, &self.value)
        };
        Ok(row.into())
    }
}
