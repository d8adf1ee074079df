//! The reasons for which apply rejects a command. Persisted as postcard, so variants are only ever appended.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::id::{Key, Name, TaskId};
use crate::model::access::Denial;
use crate::model::task::TaskState;

/// Why apply said no. Nothing changed. The sentences are for people, and no part of the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    #[error("a different task with id {id} already exists")]
    Duplicate { id: TaskId },
    #[error("task {id} not found")]
    TaskNotFound { id: TaskId },
    /// Another lease holds the task, or it is settled otherwise.
    #[error("lease on task {id} lost: the lease token is not current")]
    LeaseLost { id: TaskId },
    /// The id is a UUIDv7.
    #[error("id {id} is too old to deduplicate: a finished task with this id may already have been deleted")]
    IdTooOld { id: TaskId },
    /// The store is at a bound. Up to feature level 4.
    #[error("limit exceeded: {bound}")]
    Full { bound: String },
    #[error(
        "this requires feature level {level}, which is enabled once all members run a version that supports it"
    )]
    FeatureNotActive { level: u32 },
    #[error("task {id} already exists and was {}; use Run to retry it", .state.to_string().to_lowercase())]
    AlreadyEnded { id: TaskId, state: TaskState },
    /// The task state_now where this cannot be done to it.
    #[error("task {id} is {state}")]
    WrongState { id: TaskId, state: TaskState },
    #[error("the payload of task {id} is no longer retained; create the task with a new id")]
    PayloadGone { id: TaskId },
    /// Another lease holds the record, or none.
    #[error("lease on record {key} lost: the lease token is not current")]
    RecordLeaseLost { key: Key },
    #[error("record {key} is not a decimal integer, or the sum overflows 64 bits")]
    NotANumber { key: Key },
    /// Another write of the last minutes.
    #[error("request id {request_id} was already used for a different write; use a new one")]
    RequestIdReused { request_id: String },
    /// The write contradicts itself; `why` names the effects and what they share. Up to feature level 4.
    #[error("{why}")]
    Contradiction { why: String },
    /// Too much happened lately, and it has to become older first. Up to feature level 4.
    #[error("limit exceeded: {bound}")]
    Quota { bound: String },
    #[error(
        "task {id} is not waiting for children; create a parent in the same call as its first child, ahead of it"
    )]
    ParentStarted { id: TaskId },
    // From feature level 5 on, in place of `Full`, `Quota` and `Contradiction`:
    #[error("limit exceeded: {most} {}", .limit.unit())]
    AtLimit { limit: LimitKind, most: u64 },
    #[error("an earlier effect already changes {what}")]
    ChangedTwice { what: Changed },
    #[error(
        "queue {queue} has {tasks} unfinished tasks; deleting it requires with_tasks, and ordered can only change once they finish"
    )]
    QueueInUse { queue: Name, tasks: u64 },
    #[error("schedule {name} not found")]
    ScheduleNotFound { name: Name },
    #[error("{} lacks the {} permission on {}", .0.caller, .0.right, .0.scope)]
    NotAllowed(Box<Denial>),
    // From feature level 6 on:
    #[error("queue {queue} is full: its {setting} is {limit}")]
    QueueFull {
        queue: Name,
        setting: QueueLimit,
        limit: u64,
    },
    #[error(
        "a payload of {bytes} bytes can never fit into queue {queue}: its max_bytes is {limit}"
    )]
    PayloadOverQueueLimit { queue: Name, bytes: u64, limit: u64 },
}

impl Rejection {
    /// Whether a create was rejected because the store or the queue has no space for the task.
    pub(crate) fn is_out_of_space(&self) -> bool {
        matches!(
            self,
            Rejection::Full { .. }
                | Rejection::AtLimit { .. }
                | Rejection::QueueFull { .. }
                | Rejection::PayloadOverQueueLimit { .. }
        )
    }
}

/// A queue setting that limits unfinished tasks. Displayed as the name of the setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
pub enum QueueLimit {
    #[display("max_length")]
    Length,
    #[display("max_bytes")]
    Bytes,
}

/// A limit of the whole store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LimitKind {
    Tasks,
    PayloadBytes,
    ResultBytes,
    Queues,
    Namespaces,
    Records,
    RecordBytes,
    Schedules,
    ScheduleBytes,
    /// Members in one reservation.
    MembersReserved,
    MemberNumber,
    /// Bytes of the writes of the last minutes. This limit lifts by itself.
    WriteBytes,
    /// Labels, traces and the like of all tasks.
    DetailsBytes,
}

impl LimitKind {
    /// What the limit counts. Feature levels 1 to 4 store these texts, so they must not change.
    pub fn unit(self) -> &'static str {
        match self {
            LimitKind::Tasks => "tasks in the store",
            LimitKind::PayloadBytes => "bytes of payloads in the store",
            LimitKind::ResultBytes => "bytes of results in the store",
            LimitKind::Queues => "queues in the store",
            LimitKind::Namespaces => "namespaces in the store",
            LimitKind::Records => "records in the store",
            LimitKind::RecordBytes => "bytes of keys and values of records",
            LimitKind::Schedules => "schedules in the store",
            LimitKind::ScheduleBytes => "bytes of schedules in the store",
            LimitKind::MembersReserved => "members in one reservation",
            LimitKind::MemberNumber => "as the highest number of a member",
            LimitKind::WriteBytes => "bytes for the writes of the last minutes",
            LimitKind::DetailsBytes => "bytes of labels, traces and progress in the store",
        }
    }
}

/// The record, task or unique key that an effect of a write changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Changed {
    Record(Key),
    Task(TaskId),
    UniqueKey(String),
}

impl fmt::Display for Changed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Changed::Record(key) => write!(f, "record {key}"),
            Changed::Task(id) => write!(f, "task {id}"),
            Changed::UniqueKey(key) => write!(f, "unique key {key}"),
        }
    }
}

/// Nothing was done. `at` is the condition or effect at fault; none where it is the write as a whole.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteRejection {
    pub at: Option<WritePart>,
    pub why: Rejection,
}

/// A condition or effect by its place in the write, from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WritePart {
    Condition(u32),
    Effect(u32),
}
