//! Creates a task, by the rules of the call that does only that. But a repeat is refused here, since the other effects
//! of the earlier write may have happened, too.

use serde::{Deserialize, Serialize};

use super::before::{Before, Miss};
use super::{EffectRule, Step, Subject};
use crate::command::{Created, Creation, Rejection};
use crate::id::Name;
use crate::task::create::{self, CreatePlan};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct CreateTask {
    pub queue: Name,
    pub new: Creation,
}

impl EffectRule for CreateTask {
    fn subject(&self) -> Subject<'_> {
        Subject::NewTask {
            queue: &self.queue,
            task: &self.new.task,
            unique: self.new.extras.unique.as_ref(),
            parent: self.new.extras.tie.parent.as_ref(),
        }
    }

    fn bytes(&self) -> usize {
        self.new.bytes()
    }

    fn brings_data(&self) -> bool {
        true
    }

    fn check(&self, before: &Before<'_>) -> Result<Step, Miss> {
        let create = create::CreateTask {
            namespace: before.namespace,
            queue: &self.queue,
            task: self.new.task.clone(),
            extras: self.new.extras.clone(),
            takes_any: false,
            together: &before.together,
        };
        let knows_other = before.state.feature_level() >= 5;
        match create.check(before.state) {
            Ok(CreatePlan::Stands(other)) if other.id != self.new.task.id && knows_other => {
                Ok(Step::Nothing)
            }
            Ok(CreatePlan::Stands(Created { id, .. })) | Err(Rejection::GivenUp { id, .. }) => {
                Err(Rejection::Duplicate { id }.into())
            }
            Ok(plan) => Ok(Step::Create(Box::new(plan))),
            Err(why) => Err(why.into()),
        }
    }
}
