//! Creates as the commands and effects of the first levels have them. Each level can say a little more of a task. Only
//! the bytes differ: in memory, all but the first command are like that of level 5.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::command::{Command, CreateTasks, Creation, Extras, NewTask, Tie, Unique};
use crate::id::Name;
use crate::record::effects::{CreateTask, Effect};
use crate::schedule::command::Tick;

/// The first command, which says nothing of a task beside itself.
pub type Create = CreateTasks<NewTask>;

/// The extras of a new task that a feature level has.
pub trait Said: DeserializeOwned + Into<Extras> {
    fn of(extras: &Extras) -> impl Serialize;
}

impl Said for Option<Unique> {
    fn of(extras: &Extras) -> impl Serialize {
        &extras.unique
    }
}

impl Said for (Option<Unique>, Tie) {
    fn of(extras: &Extras) -> impl Serialize {
        (&extras.unique, &extras.tie)
    }
}

impl From<Option<Unique>> for Extras {
    fn from(unique: Option<Unique>) -> Extras {
        (unique, Tie::default()).into()
    }
}

impl From<(Option<Unique>, Tie)> for Extras {
    fn from((unique, tie): (Option<Unique>, Tie)) -> Extras {
        Extras {
            unique,
            tie,
            ..Extras::default()
        }
    }
}

impl From<(NewTask, Extras)> for Creation {
    fn from((task, extras): (NewTask, Extras)) -> Creation {
        Creation {
            task,
            extras,
            message: None,
        }
    }
}

impl From<Create> for CreateTasks {
    fn from(create: Create) -> CreateTasks {
        create.with(|task| (task, Extras::default()).into())
    }
}

/// Reads and writes a command whose tasks have the extras `T`.
pub struct Tasks<T>(PhantomData<T>);

impl<T: Said> Tasks<T> {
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
pub struct Task<T>(PhantomData<T>);

impl<T: Said> Task<T> {
    pub fn serialize<S: Serializer>(create: &CreateTask, to: S) -> Result<S::Ok, S::Error> {
        (&create.queue, &create.new.task, T::of(&create.new.extras)).serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<CreateTask, D::Error> {
        let (queue, task, said) = <(Name, NewTask, T)>::deserialize(from)?;
        Ok(CreateTask {
            queue,
            new: (task, said.into()).into(),
        })
    }
}

/// Reads and writes the ticks of schedules up to feature level 4.
pub mod ticks {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Tied(#[serde(with = "Tasks::<(Option<Unique>, Tie)>")] CreateTasks);

    pub fn serialize<S: Serializer>(ticks: &[Tick], to: S) -> Result<S::Ok, S::Error> {
        let ticks = ticks.iter().map(|tick| {
            let create = Tied(tick.create.clone());
            (&tick.name, tick.revision, tick.next_ms, create)
        });
        ticks.collect::<Vec<_>>().serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Tick>, D::Error> {
        let ticks = Vec::<(Name, u64, u64, Tied)>::deserialize(from)?.into_iter();
        let ticks = ticks.map(|(name, revision, next_ms, Tied(create))| Tick {
            name,
            revision,
            next_ms,
            create,
        });
        Ok(ticks.collect())
    }
}

impl CreateTasks {
    /// The command for a store of this feature level.
    pub fn at_level(self, level: u32) -> Command {
        let has = |test: fn(&Extras) -> bool| self.tasks.iter().any(|new| test(&new.extras));
        match level {
            5.. => Command::CreateTasks(self),
            _ if has(|extras| extras.tie != Tie::default()) => Command::CreateTied(self),
            _ if has(|extras| extras.unique.is_some()) => Command::CreateUnique(self),
            _ => Command::Create(self.with(|new| new.task)),
        }
    }
}

impl CreateTask {
    /// The effect for a store of this feature level.
    pub fn at_level(self, level: u32) -> Effect {
        match level {
            5.. => Effect::CreateTask(self),
            _ if self.new.extras.tie != Tie::default() => Effect::CreateTied(self),
            _ => Effect::Create(self),
        }
    }
}

impl Command {
    /// Whether the command creates tasks and does nothing else.
    pub fn creates(&self) -> bool {
        matches!(
            self.content(),
            Command::Create(_)
                | Command::CreateUnique(_)
                | Command::CreateTied(_)
                | Command::CreateTasks(_)
        )
    }
}
