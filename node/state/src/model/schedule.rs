//! Schedules. The leader computes their ticks, because apply knows no time zones. A tick takes effect only if the
//! schedule still has the revision that the leader saw, so a failover neither skips nor repeats one.

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use super::{CreateTasks, DelayTime, Name, NamespaceId, TaskId, WallTime, carried};

/// Persisted as postcard: only append fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleRow {
    pub namespace: NamespaceId,
    pub name: Name,
    /// Every tick changes the revision.
    pub revision: u64,
    /// The next tick, or `NONE`.
    pub next_ms: WallTime,
    /// When the leader checks the schedule. It is in delay time, so it arrives even if `next_ms` was computed with a
    /// clock that was far ahead.
    pub due_ms: DelayTime,
    /// The last tick that created a task, or `NONE`.
    pub last_ms: WallTime,
    /// The user's encoded `v1::Schedule`.
    pub definition: Bytes,
}

impl ScheduleRow {
    pub fn task_id(&self, tick_ms: WallTime) -> TaskId {
        let id = TaskId::parse(&format!("{}-{}", self.name, tick_ms.0));
        id.expect("a name and a number are short and have no control characters")
    }

    pub fn bytes(&self) -> u64 {
        (self.name.as_str().len() + self.definition.len()) as u64
    }

    pub fn pause(&self) -> SchedulePause {
        SchedulePause::decode(&self.definition[..]).unwrap_or_default()
    }
}

/// The fields of a `v1::Schedule` that say whether it is paused.
#[derive(Clone, PartialEq, Message)]
pub struct SchedulePause {
    #[prost(bool, tag = "8")]
    pub paused: bool,
    #[prost(string, tag = "12")]
    pub by: String,
}

impl SchedulePause {
    /// Copies the other fields as bytes, because members of two versions may know different ones.
    pub(crate) fn replace_in(&self, definition: &[u8]) -> Bytes {
        let others = carried::fields(definition).filter(|(number, _)| !matches!(number, 8 | 12));
        let others = others.flat_map(|(_, field)| field).copied();
        others.chain(self.encode_to_vec()).collect()
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ScheduleTick {
    /// The schedule's name. Its namespace is that of `create`.
    pub name: Name,
    /// The revision of the row from which the leader computed the tick.
    pub revision: u64,
    /// Wall time of the following tick, or 0 if there is none.
    pub next_ms: u64,
    /// The task to create. If there is none, only `next_ms` is updated.
    pub create: CreateTasks,
}

pub fn queue_of_schedule(definition: &[u8]) -> Option<Name> {
    let schedule = v1::Schedule::decode(definition).ok()?;
    Name::parse(&schedule.queue).ok()
}
