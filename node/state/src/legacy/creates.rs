//! Creates as the commands and effects of the first levels have them. Each level can say a little more of a task. Only
//! the bytes differ: in memory, all but the first command are like that of level 5.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::model::{
    CreateEffect, CreateTasks, Creation, Links, Name, NewTask, ScheduleTick, TaskOptions, UniqueKey,
};

/// The first command, which says nothing of a task beside itself.
pub type LegacyCreate = CreateTasks<NewTask>;

/// The extras of a new task that a feature level has.
pub trait LegacyOptions: DeserializeOwned + Into<TaskOptions> {
    fn of(extras: &TaskOptions) -> impl Serialize;
}

impl LegacyOptions for Option<UniqueKey> {
    fn of(extras: &TaskOptions) -> impl Serialize {
        &extras.unique
    }
}

impl LegacyOptions for (Option<UniqueKey>, Links) {
    fn of(extras: &TaskOptions) -> impl Serialize {
        (&extras.unique, &extras.links)
    }
}

impl From<Option<UniqueKey>> for TaskOptions {
    fn from(unique: Option<UniqueKey>) -> TaskOptions {
        (unique, Links::default()).into()
    }
}

impl From<(Option<UniqueKey>, Links)> for TaskOptions {
    fn from((unique, links): (Option<UniqueKey>, Links)) -> TaskOptions {
        TaskOptions {
            unique,
            links,
            ..TaskOptions::default()
        }
    }
}

impl From<(NewTask, TaskOptions)> for Creation {
    fn from((task, extras): (NewTask, TaskOptions)) -> Creation {
        Creation {
            task,
            extras,
            message: None,
        }
    }
}

impl From<LegacyCreate> for CreateTasks {
    fn from(create: LegacyCreate) -> CreateTasks {
        create.with(|task| (task, TaskOptions::default()).into())
    }
}

/// Reads and writes a command whose tasks have the extras `T`.
pub struct LegacyCreateCommand<T>(PhantomData<T>);

impl<T: LegacyOptions> LegacyCreateCommand<T> {
    pub fn serialize<S: Serializer>(create: &CreateTasks, to: S) -> Result<S::Ok, S::Error> {
        let tasks = create.tasks.iter();
        let tasks: Vec<_> = tasks.map(|new| (&new.task, T::of(&new.extras))).collect();
        (&create.namespace, &create.queue, tasks).serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<CreateTasks, D::Error> {
        let create = CreateTasks::<(NewTask, T)>::deserialize(from)?;
        Ok(create.with(|(task, said)| (task, said.into()).into()))
    }
}

/// Reads and writes an effect whose task has the extras `T`.
pub struct LegacyCreateEffect<T>(PhantomData<T>);

impl<T: LegacyOptions> LegacyCreateEffect<T> {
    pub fn serialize<S: Serializer>(create: &CreateEffect, to: S) -> Result<S::Ok, S::Error> {
        (&create.queue, &create.new.task, T::of(&create.new.extras)).serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<CreateEffect, D::Error> {
        let (queue, task, said) = <(Name, NewTask, T)>::deserialize(from)?;
        Ok(CreateEffect {
            queue,
            new: (task, said.into()).into(),
        })
    }
}

/// Reads and writes the ticks of schedules up to feature level 4.
pub mod ticks {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Tied(#[serde(with = "LegacyCreateCommand::<(Option<UniqueKey>, Links)>")] CreateTasks);

    pub fn serialize<S: Serializer>(ticks: &[ScheduleTick], to: S) -> Result<S::Ok, S::Error> {
        let ticks = ticks.iter().map(|tick| {
            let create = Tied(tick.create.clone());
            (&tick.name, tick.revision, tick.next_ms, create)
        });
        ticks.collect::<Vec<_>>().serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<ScheduleTick>, D::Error> {
        let ticks = Vec::<(Name, u64, u64, Tied)>::deserialize(from)?.into_iter();
        let ticks = ticks.map(|(name, revision, next_ms, Tied(create))| ScheduleTick {
            name,
            revision,
            next_ms,
            create,
        });
        Ok(ticks.collect())
    }
}
