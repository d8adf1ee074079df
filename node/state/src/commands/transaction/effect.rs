//! The effects of a transaction.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1::effect::Effect as RequestedEffect;

use super::effect_rule::{EffectRule, EffectTarget};
use crate::commands::transaction::effects::{
    Acquire, Add, Delete, ExtendLease, Put, Release, ReportProgress, SettleTask,
};
use crate::legacy::LegacyCreateEffect;
use crate::model::{CreateEffect, Links, Name, NewTask, UniqueKey};
use crate::validate::{Fields, Invalid};

macro_rules! effects {
    ($($(#[$doc:meta])* $name:ident($fields:ty) $(from $message:ident)?;)*) => {
        /// Persisted as postcard: only append variants.
        #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
        pub enum Effect {
            $($(#[$doc])* $name($fields),)*
        }

        impl Effect {
            pub fn rule(&self) -> &dyn EffectRule {
                match self {
                    $(Effect::$name(effect) => effect,)*
                }
            }

            /// Validates and converts a requested effect on a record.
            pub fn on_record(at: Fields, requested: RequestedEffect) -> Result<Effect, Invalid> {
                match requested {
                    $($(RequestedEffect::$message(message) => {
                        <$fields>::read(at, message).map(Effect::$name)
                    })?)*
                    // Effects on tasks are validated like the corresponding task requests.
                    RequestedEffect::Create(_) | RequestedEffect::Settle(_) => Err(at.invalid("", "must be an effect on a record")),
                }
            }
        }
    };
}

effects! {
    Put(Put) from Put;
    Delete(Delete) from Delete;
    Add(Add) from Add;
    Acquire(Acquire) from Acquire;
    /// Up to feature level 4, as is `CreateLinked`.
    #[serde(with = "LegacyCreateEffect::<Option<UniqueKey>>")]
    Create(CreateEffect);
    Settle(SettleTask);
    Release(Release);
    Extend(ExtendLease);
    #[serde(with = "LegacyCreateEffect::<(Option<UniqueKey>, Links)>")]
    CreateLinked(CreateEffect);
    CreateTask(CreateEffect);
    Progress(ReportProgress);
}

impl CreateEffect {
    /// Picks the effect format that has no task details.
    pub fn into_legacy(self) -> Effect {
        match self.new.options.links == Links::default() {
            true => Effect::Create(self),
            false => Effect::CreateLinked(self),
        }
    }
}

impl Effect {
    pub fn creates(&self) -> Option<(&Name, &NewTask)> {
        match self.rule().target() {
            EffectTarget::NewTask { queue, task, .. } => Some((queue, task)),
            _ => None,
        }
    }
}
