//! Deletes a record, if there is one.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use crate::commands::{EffectError, EffectRule, EffectTarget, PlannedEffect, WriteContext};
use crate::model::Key;
use crate::validate::{Fields, Invalid};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Delete {
    pub key: Key,
}

impl Delete {
    pub fn read(at: Fields, delete: v1::Delete) -> Result<Delete, Invalid> {
        let key = at.key("key", &delete.key)?;
        Ok(Delete { key })
    }
}

impl EffectRule for Delete {
    fn target(&self) -> EffectTarget<'_> {
        EffectTarget::Record(&self.key)
    }

    fn check(&self, context: &WriteContext<'_>) -> Result<PlannedEffect, EffectError> {
        let found = context.writable(&self.key)?;
        Ok(found.map_or(PlannedEffect::Nothing, |row| {
            row.tombstone(context.state.revision()).into()
        }))
    }
}
