//! Settles a task like a standalone settle, except that a repeat is rejected: the other effects of the earlier
//! transaction may have been applied too.

use serde::{Deserialize, Serialize};

use crate::commands::settle::{Settle, SettleAction, SettlePlan};
use crate::commands::transaction::context::{EffectError, WriteContext};
use crate::commands::transaction::effect_rule::{EffectRule, EffectTarget, PlannedEffect};
use crate::model::{Rejection, TaskId, Token};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SettleTask {
    pub id: TaskId,
    pub token: Token,
    pub action: SettleAction,
}

impl EffectRule for SettleTask {
    fn target(&self) -> EffectTarget<'_> {
        let finishes = matches!(
            self.action,
            SettleAction::Complete { .. } | SettleAction::Fail { discard: true, .. }
        );
        let id = &self.id;
        EffectTarget::HeldTask { id, finishes }
    }

    fn bytes(&self) -> usize {
        self.action.bytes()
    }

    fn check(&self, context: &WriteContext<'_>) -> Result<PlannedEffect, EffectError> {
        let settle = Settle {
            lease: context.lease_on_task(&self.id, self.token),
            action: self.action.clone(),
        };
        let id = self.id.clone();
        match settle.check(context.state)? {
            SettlePlan::Repeat(_) => Err(Rejection::LeaseLost { id }.into()),
            plan => Ok(PlannedEffect::Settle(plan)),
        }
    }
}
