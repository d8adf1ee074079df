//! Creates a task like a standalone create, except that a repeat is rejected: the other effects of the earlier
//! transaction may have been applied too.

use crate::commands::create::{CreatePlan, CreateRequest};
use crate::commands::outcome::Created;
use crate::commands::transaction::context::{EffectError, WriteContext};
use crate::commands::transaction::effect_rule::{EffectRule, EffectTarget, PlannedEffect};
use crate::model::{CreateEffect, Feature, Rejection};

impl EffectRule for CreateEffect {
    fn target(&self) -> EffectTarget<'_> {
        EffectTarget::NewTask {
            queue: &self.queue,
            task: &self.new.task,
            unique: self.new.options.unique.as_ref(),
            parent: self.new.options.links.parent.as_ref(),
        }
    }

    fn bytes(&self) -> usize {
        self.new.bytes()
    }

    fn adds_data(&self) -> bool {
        true
    }

    fn check(&self, context: &WriteContext<'_>) -> Result<PlannedEffect, EffectError> {
        let create = CreateRequest {
            namespace: context.namespace,
            queue: &self.queue,
            task: self.new.task.clone(),
            options: self.new.options.clone(),
            ignores_options: false,
            other_effects: &context.other_effects,
        };
        // A workflow would run without the step.
        let skips_duplicates = context
            .state
            .feature_level()
            .has(Feature::SkipDuplicateCreates)
            && !context.creates_workflow;
        match create.check(context.state) {
            Ok(CreatePlan::Unchanged(other))
                if other.id != self.new.task.id && skips_duplicates =>
            {
                Ok(PlannedEffect::Nothing)
            }
            Ok(CreatePlan::Unchanged(Created { id, .. }))
            | Err(Rejection::AlreadyEnded { id, .. }) => Err(Rejection::Duplicate { id }.into()),
            Ok(plan) => Ok(PlannedEffect::Create(Box::new(plan))),
            Err(rejection) => Err(rejection.into()),
        }
    }
}
