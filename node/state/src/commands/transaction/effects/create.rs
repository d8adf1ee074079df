//! Creates a task, by the rules of the call that does only that. But a repeat is refused here, since the other effects
//! of the earlier write may have happened, too.

use crate::commands::create::{CreatePlan, CreateRequest};
use crate::commands::outcome::Created;
use crate::commands::transaction::context::{EffectError, WriteContext};
use crate::commands::transaction::effect_rule::{EffectRule, EffectTarget, PlannedEffect};
use crate::model::{CreateEffect, Rejection};

impl EffectRule for CreateEffect {
    fn subject(&self) -> EffectTarget<'_> {
        EffectTarget::NewTask {
            queue: &self.queue,
            task: &self.new.task,
            unique: self.new.extras.unique.as_ref(),
            parent: self.new.extras.links.parent.as_ref(),
        }
    }

    fn bytes(&self) -> usize {
        self.new.bytes()
    }

    fn adds_data(&self) -> bool {
        true
    }

    fn check(&self, before: &WriteContext<'_>) -> Result<PlannedEffect, EffectError> {
        let create = CreateRequest {
            namespace: before.namespace,
            queue: &self.queue,
            task: self.new.task.clone(),
            extras: self.new.extras.clone(),
            ignores_options: false,
            together: &before.together,
        };
        let knows_other = before.state.feature_level() >= 5;
        match create.check(before.state) {
            Ok(CreatePlan::Unchanged(other)) if other.id != self.new.task.id && knows_other => {
                Ok(PlannedEffect::Nothing)
            }
            Ok(CreatePlan::Unchanged(Created { id, .. }))
            | Err(Rejection::AlreadyEnded { id, .. }) => Err(Rejection::Duplicate { id }.into()),
            Ok(plan) => Ok(PlannedEffect::Create(Box::new(plan))),
            Err(why) => Err(why.into()),
        }
    }
}
