//! Schedules. The leader computes their ticks, because apply knows no time zones. A tick takes effect only if the
//! schedule still has the revision that the leader saw, so a failover neither skips nor repeats one.

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize};
use taskstore_api::v1;

use super::clocks::{DelayTime, WallTime};
use super::id::{Name, TaskId};
use super::numbers::NamespaceId;
use crate::model::task::CreateTasks;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ScheduleTick {
    /// The name of the schedule, whose namespace is that of `create`.
    pub name: Name,
    /// Revision of the row from which the leader has made the tick.
    pub revision: u64,
    /// Wall time of the tick after this one; 0: there is none.
    pub next_ms: u64,
    /// The task of the tick. Without one, only `next_ms` is noted.
    pub create: CreateTasks,
}

/// Persisted as postcard: fields are only ever appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleRow {
    pub namespace: NamespaceId,
    pub name: Name,
    /// Revision of the last change. Each tick is a change.
    pub revision: u64,
    /// The next tick; `NONE`: there is none.
    pub next_ms: WallTime,
    /// When the leader looks at the schedule: soon enough even if `next_ms` was computed with a clock
    /// that was far ahead.
    pub due_ms: DelayTime,
    /// The last tick that has created a task; `NONE` before the first.
    pub last_ms: WallTime,
    /// An encoded `v1::Schedule` with what the user has set.
    pub definition: Bytes,
}

impl ScheduleRow {
    /// The id of the task that a tick creates.
    pub fn task_id(&self, tick_ms: WallTime) -> TaskId {
        let id = TaskId::parse(&format!("{}-{}", self.name, tick_ms.0));
        id.expect("a name and a number are short and have no control characters")
    }

    pub fn bytes(&self) -> u64 {
        (self.name.as_str().len() + self.definition.len()) as u64
    }
}

/// Names the queue into which a schedule puts its tasks.
pub fn queue_of_schedule(definition: &[u8]) -> Option<Name> {
    let schedule = v1::Schedule::decode(definition).ok()?;
    Name::parse(&schedule.queue).ok()
}
