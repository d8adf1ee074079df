//! Settles a task, by the rules of the call that does only that. But a repeat is refused here, since the other effects
//! of the earlier write may have happened, too.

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
    fn subject(&self) -> EffectTarget<'_> {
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

    fn check(&self, before: &WriteContext<'_>) -> Result<PlannedEffect, EffectError> {
        let settle = Settle {
            lease: before.lease_on_task(&self.id, self.token),
            action: self.action.clone(),
        };
        match settle.check(before.state)? {
            SettlePlan::Before(_) => Err(Rejection::LeaseLost {
                id: self.id.clone(),
            }
            .into()),
            plan => Ok(PlannedEffect::Settle(plan)),
        }
    }
}
