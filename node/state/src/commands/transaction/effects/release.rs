//! Releases the lease on a record. The API exposes it as a settle.

use serde::{Deserialize, Serialize};

use crate::commands::{EffectError, EffectRule, EffectTarget, PlannedEffect, WriteContext};
use crate::model::{Key, Token};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Release {
    pub key: Key,
    pub token: Token,
}

impl EffectRule for Release {
    fn target(&self) -> EffectTarget<'_> {
        EffectTarget::Record(&self.key)
    }

    fn check(&self, context: &WriteContext<'_>) -> Result<PlannedEffect, EffectError> {
        let (row, _) = context.leased(&self.key, self.token)?;
        Ok(row.without_lease(context.state.revision()).into())
    }
}
