//! The trait that every effect implements, and the changes that an effect can plan.

use crate::commands::{CreatePlan, EffectError, ExtendPlan, SettlePlan, WriteContext};
use crate::data::State;
use crate::model::{Changed, Key, Name, NewTask, RecordRow, TaskId, UniqueKey};

pub trait EffectRule {
    fn target(&self) -> EffectTarget<'_>;

    /// The approximate size of the caller's data.
    fn bytes(&self) -> usize {
        0
    }

    /// Whether the effect puts, adds or creates. A nearly full store rejects these transactions first.
    fn adds_data(&self) -> bool {
        false
    }

    /// Whether the effect may add rows or bytes to the store.
    fn may_grow(&self, _: &State, _: &Name) -> bool {
        self.adds_data()
    }

    /// Plans the effect without changing anything.
    fn check(&self, context: &WriteContext<'_>) -> Result<PlannedEffect, EffectError>;
}

pub enum PlannedEffect {
    /// Stores this row. `sum` is the result of an add.
    Record {
        row: RecordRow,
        sum: Option<i64>,
    },
    Create(Box<CreatePlan>),
    Settle(SettlePlan),
    Extend(ExtendPlan),
    /// The record to delete does not exist, or another task holds the new task's unique key.
    Nothing,
}

impl From<RecordRow> for PlannedEffect {
    fn from(row: RecordRow) -> PlannedEffect {
        PlannedEffect::Record { row, sum: None }
    }
}

/// The record or task that an effect changes.
#[derive(Debug, Clone, Copy)]
pub enum EffectTarget<'a> {
    Record(&'a Key),
    NewTask {
        queue: &'a Name,
        task: &'a NewTask,
        unique: Option<&'a UniqueKey>,
        parent: Option<&'a TaskId>,
    },
    /// A task whose lease the caller holds.
    HeldTask {
        id: &'a TaskId,
        /// Whether the effect finishes the task regardless of its remaining attempts.
        finishes: bool,
    },
}

impl<'a> EffectTarget<'a> {
    pub fn exclusive_targets(self) -> impl Iterator<Item = ExclusiveTarget<'a>> {
        let (first, unique) = match self {
            EffectTarget::Record(key) => (ExclusiveTarget::Record(key), None),
            EffectTarget::HeldTask { id, .. } => (ExclusiveTarget::Task(id), None),
            EffectTarget::NewTask {
                queue,
                task,
                unique,
                ..
            } => {
                let key = unique.map(|unique| &*unique.key);
                let unique = key.map(|key| ExclusiveTarget::Unique { queue, key });
                (ExclusiveTarget::Task(&task.id), unique)
            }
        };
        [first].into_iter().chain(unique)
    }
}

/// A record, task or unique key that only one effect of a transaction may change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ExclusiveTarget<'a> {
    Record(&'a Key),
    Task(&'a TaskId),
    Unique { queue: &'a Name, key: &'a str },
}

impl From<ExclusiveTarget<'_>> for Changed {
    fn from(target: ExclusiveTarget<'_>) -> Changed {
        match target {
            ExclusiveTarget::Record(key) => Changed::Record(key.clone()),
            ExclusiveTarget::Task(id) => Changed::Task(id.clone()),
            ExclusiveTarget::Unique { key, .. } => Changed::UniqueKey(key.to_owned()),
        }
    }
}
