//! Settles a task, by the rules of the call that does only that. But a repeat is refused here, since the other effects
//! of the earlier write may have happened, too.

use serde::{Deserialize, Serialize};

use super::before::{Before, Miss};
use super::{EffectRule, Step, Subject};
use crate::command::{Rejection, Settle, SettleAction};
use crate::id::{TaskId, Token};
use crate::task::settle::SettlePlan;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SettleTask {
    pub id: TaskId,
    pub token: Token,
    pub action: SettleAction,
}

impl EffectRule for SettleTask {
    fn subject(&self) -> Subject<'_> {
        let finishes = matches!(
            self.action,
            SettleAction::Complete { .. } | SettleAction::Fail { discard: true, .. }
        );
        let id = &self.id;
        Subject::HeldTask { id, finishes }
    }

    fn bytes(&self) -> usize {
        self.action.bytes()
    }

    fn check(&self, before: &Before<'_>) -> Result<Step, Miss> {
        let settle = Settle {
            lease: before.lease_on_task(&self.id, self.token),
            action: self.action.clone(),
        };
        match settle.check(before.state)? {
            SettlePlan::Before(_) => Err(Rejection::LeaseLost {
                id: self.id.clone(),
            }
            .into()),
            plan => Ok(Step::Settle(plan)),
        }
    }
}
