//! The effects of a write: a file for each, and the table of them.
//!
//! A new effect on records takes a message in `records.proto`, a row in the table with the level at which it starts, and
//! a file with its fields, the checks of what a caller asks for, and what it does.

mod acquire;
mod add;
pub(crate) mod before;
mod create;
mod delete;
mod extend;
mod progress;
mod put;
mod release;
mod settle;

use serde::{Deserialize, Serialize};
use taskstore_api::v1::effect::Effect as Asked;

pub use self::acquire::Acquire;
pub use self::add::Add;
use self::before::{Before, Miss};
pub use self::create::CreateTask;
pub use self::delete::Delete;
pub use self::extend::ExtendLease;
pub use self::progress::ReportProgress;
pub use self::put::Put;
pub use self::release::Release;
pub use self::settle::SettleTask;
use super::row::RecordRow;
use crate::State;
use crate::command::{Changed, NewTask, Tie, Unique};
use crate::id::{Key, Name, TaskId};
use crate::old::creates::Task;
use crate::task::create::CreatePlan;
use crate::task::settle::{ExtendPlan, SettlePlan};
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
                    Asked::Create(_) | Asked::Settle(_) => Err(at.invalid("", "must be on a record")),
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
    #[serde(with = "Task::<Option<Unique>>")]
    Create(CreateTask), level 2;
    Settle(SettleTask), level 2;
    Release(Release), level 2;
    Extend(ExtendLease), level 2;
    #[serde(with = "Task::<(Option<Unique>, Tie)>")]
    CreateTied(CreateTask), level 3;
    CreateTask(CreateTask), level 5;
    Progress(ReportProgress), level 6;
}

pub trait EffectRule {
    fn subject(&self) -> Subject<'_>;

    /// Bytes that the caller brings along, about.
    fn bytes(&self) -> usize {
        0
    }

    /// Whether the effect puts, adds or creates something. A store that is nearly full refuses such writes first.
    fn brings_data(&self) -> bool {
        false
    }

    /// Whether the effect may add rows or bytes to the store.
    fn may_grow(&self, _: &State, _: &Name) -> bool {
        self.brings_data()
    }

    /// Decides what the effect will do, and changes nothing.
    fn check(&self, before: &Before<'_>) -> Result<Step, Miss>;
}

/// The change that an effect will make.
pub enum Step {
    /// The key gets this row. `sum` is the new value of an add.
    Record {
        row: RecordRow,
        sum: Option<i64>,
    },
    Create(Box<CreatePlan>),
    Settle(SettlePlan),
    Extend(ExtendPlan),
    /// A record to delete is not there, or another task has the unique key of one to create.
    Nothing,
}

impl From<RecordRow> for Step {
    fn from(row: RecordRow) -> Step {
        Step::Record { row, sum: None }
    }
}

/// The record or task that an effect changes.
#[derive(Debug, Clone, Copy)]
pub enum Subject<'a> {
    Record(&'a Key),
    NewTask {
        queue: &'a Name,
        task: &'a NewTask,
        unique: Option<&'a Unique>,
        /// The task that waits for the new one.
        parent: Option<&'a TaskId>,
    },
    /// A task whose lease the caller holds.
    HeldTask {
        id: &'a TaskId,
        /// Whether the effect finishes the task for good.
        finishes: bool,
    },
}

/// A record, task or unique key that only one effect of a write may change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Single<'a> {
    Record(&'a Key),
    Task(&'a TaskId),
    Unique { queue: &'a Name, key: &'a str },
}

impl From<Single<'_>> for Changed {
    fn from(single: Single<'_>) -> Changed {
        match single {
            Single::Record(key) => Changed::Record(key.clone()),
            Single::Task(id) => Changed::Task(id.clone()),
            Single::Unique { key, .. } => Changed::UniqueKey(key.to_owned()),
        }
    }
}

impl<'a> Subject<'a> {
    pub fn singles(self) -> impl Iterator<Item = Single<'a>> {
        let (first, unique) = match self {
            Subject::Record(key) => (Single::Record(key), None),
            Subject::HeldTask { id, .. } => (Single::Task(id), None),
            Subject::NewTask {
                queue,
                task,
                unique,
                ..
            } => {
                let unique = unique.map(|unique| Single::Unique {
                    queue,
                    key: &unique.key,
                });
                (Single::Task(&task.id), unique)
            }
        };
        [first].into_iter().chain(unique)
    }
}

impl Effect {
    /// The task that this effect creates, with its queue.
    pub fn creates(&self) -> Option<(&Name, &NewTask)> {
        match self.rule().subject() {
            Subject::NewTask { queue, task, .. } => Some((queue, task)),
            _ => None,
        }
    }
}
