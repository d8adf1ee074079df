//! The table of effects, with the feature level at which each one starts.

use serde::{Deserialize, Serialize};
use taskstore_api::v1::effect::Effect as Asked;

use super::effect_rule::{EffectRule, EffectTarget};
use crate::commands::transaction::effects::{
    Acquire, Add, Delete, ExtendLease, Put, Release, ReportProgress, SettleTask,
};
use crate::legacy::LegacyCreateEffect;
use crate::model::{CreateEffect, Links, Name, NewTask, UniqueKey};
use crate::validate::{Fields, Invalid};

macro_rules! effects {
    ($($(#[$doc:meta])* $name:ident($fields:ty) $(from $message:ident)?, level $level:literal;)*) => {
        /// Persisted as postcard: rows of the table are only ever appended.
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

            /// The feature level at which the effect starts.
            pub fn level(&self) -> u32 {
                match self {
                    $(Effect::$name(_) => $level,)*
                }
            }

            /// Checks an effect on a record as a caller asks for it.
            pub fn on_record(at: Fields, asked: Asked) -> Result<Effect, Invalid> {
                match asked {
                    $($(Asked::$message(message) => {
                        <$fields>::read(at, message).map(Effect::$name)
                    })?)*
                    // Effects on tasks are checked like the calls on tasks.
                    Asked::Create(_) | Asked::Settle(_) => Err(at.invalid("", "must be an effect on a record")),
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
    /// Up to feature level 4, as is `CreateTied`.
    #[serde(with = "LegacyCreateEffect::<Option<UniqueKey>>")]
    Create(CreateEffect), level 2;
    Settle(SettleTask), level 2;
    Release(Release), level 2;
    Extend(ExtendLease), level 2;
    #[serde(with = "LegacyCreateEffect::<(Option<UniqueKey>, Links)>")]
    CreateTied(CreateEffect), level 3;
    CreateTask(CreateEffect), level 5;
    Progress(ReportProgress), level 6;
}

impl CreateEffect {
    /// The effect for a store of this feature level.
    pub fn at_level(self, level: u32) -> Effect {
        match level {
            5.. => Effect::CreateTask(self),
            _ if self.new.extras.links != Links::default() => Effect::CreateTied(self),
            _ => Effect::Create(self),
        }
    }
}

impl Effect {
    /// The task that this effect creates, with its queue.
    pub fn creates(&self) -> Option<(&Name, &NewTask)> {
        match self.rule().subject() {
            EffectTarget::NewTask { queue, task, .. } => Some((queue, task)),
            _ => None,
        }
    }
}
