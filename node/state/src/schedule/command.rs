//! The commands about schedules. Persisted as postcard: variants and fields are only ever appended.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::command::{CreateTasks, NewTask};
use crate::id::Name;
use crate::old::creates::ticks;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Change {
    Set(Set),
    Delete {
        namespace: Name,
        name: Name,
    },
    /// Ticks of different schedules.
    Tick(#[serde(with = "ticks")] Vec<Tick>),
    /// Ticks of different schedules, from feature level 5 on.
    TickAll(Vec<Tick>),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Set {
    pub namespace: Name,
    pub name: Name,
    /// An encoded `v1::Schedule` with what the user has set.
    pub definition: Bytes,
    /// Wall time of the first tick, which the leader adds; 0: there is none.
    pub next_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Tick {
    /// The name of the schedule, whose namespace is that of `create`.
    pub name: Name,
    /// Revision of the row from which the leader has made the tick.
    pub revision: u64,
    /// Wall time of the tick after this one; 0: there is none.
    pub next_ms: u64,
    /// The task of the tick. Without one, only `next_ms` is noted.
    pub create: CreateTasks,
}

impl Change {
    /// The tasks that the change may create.
    pub fn into_new_tasks(self) -> Vec<NewTask> {
        let (Change::Tick(ticks) | Change::TickAll(ticks)) = self else {
            return Vec::new();
        };
        let tasks = ticks.into_iter().flat_map(|tick| tick.create.tasks);
        tasks.map(|new| new.task).collect()
    }
}
