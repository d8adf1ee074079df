//! The effects of a transaction, and the feature level that each requires.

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
    ($($(#[$doc:meta])* $name:ident($fields:ty) $(from $message:ident)?, level $level:literal;)*) => {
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

            pub fn level(&self) -> u32 {
                match self {
                    $(Effect::$name(_) => $level,)*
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
    Put(Put) from Put, level 2;
    Delete(Delete) from Delete, level 2;
    Add(Add) from Add, level 2;
    Acquire(Acquire) from Acquire, level 2;
    /// Up to feature level 4, as is `CreateLinked`.
    #[serde(with = "LegacyCreateEffect::<Option<UniqueKey>>")]
    Create(CreateEffect), level 2;
    Settle(SettleTask), level 2;
    Release(Release), level 2;
    Extend(ExtendLease), level 2;
    #[serde(with = "LegacyCreateEffect::<(Option<UniqueKey>, Links)>")]
    CreateLinked(CreateEffect), level 3;
    CreateTask(CreateEffect), level 5;
    Progress(ReportProgress), level 6;
}

impl CreateEffect {
    /// Picks the effect format for a store at this feature level.
    pub fn at_level(self, level: u32) -> Effect {
        match level {
            5.. => Effect::CreateTask(self),
            _ if self.new.options.links != Links::default() => Effect::CreateLinked(self),
            _ => Effect::Create(self),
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
