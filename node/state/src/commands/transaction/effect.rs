//! The effects of a transaction, and the feature level that each requires.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1::effect::Effect as RequestedEffect;

use super::effect_rule::{EffectRule, EffectTarget};
use crate::commands::transaction::effects::{
    Acquire, Add, Delete, ExtendLease, Put, Release, ReportProgress, SettleTask,
};
use crate::legacy::LegacyCreateEffect;
use crate::model::{CreateEffect, Feature, Level, Links, Name, NewTask, UniqueKey};
use crate::validate::{Fields, Invalid};

macro_rules! effects {
    ($($(#[$doc:meta])* $name:ident($fields:ty) $(from $message:ident)?, needs $feature:ident;)*) => {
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

            pub fn level(&self) -> Level {
                match self {
                    $(Effect::$name(_) => Feature::$feature.level(),)*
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
    Put(Put) from Put, needs Records;
    Delete(Delete) from Delete, needs Records;
    Add(Add) from Add, needs Records;
    Acquire(Acquire) from Acquire, needs Records;
    /// Up to feature level 4, as is `CreateLinked`.
    #[serde(with = "LegacyCreateEffect::<Option<UniqueKey>>")]
    Create(CreateEffect), needs Records;
    Settle(SettleTask), needs Records;
    Release(Release), needs Records;
    Extend(ExtendLease), needs Records;
    #[serde(with = "LegacyCreateEffect::<(Option<UniqueKey>, Links)>")]
    CreateLinked(CreateEffect), needs Links;
    CreateTask(CreateEffect), needs TaskDetails;
    Progress(ReportProgress), needs TransactionProgress;
}

impl CreateEffect {
    /// Picks the effect format for a store at this feature level.
    pub fn at_level(self, level: Level) -> Effect {
        match level.has(Feature::TaskDetails) {
            true => Effect::CreateTask(self),
            false => self.into_legacy(),
        }
    }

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
