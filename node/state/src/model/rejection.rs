//! The reasons for which apply rejects a command. Persisted as postcard, so variants are only ever appended.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::id::{Key, Name, TaskId};
use crate::model::access::Denial;
use crate::model::task::TaskState;

/// Why apply said no. Nothing changed. The sentences are for people, and no part of the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    #[error("another task has the id {id}")]
    Duplicate { id: TaskId },
    #[error("there is no task {id}")]
    TaskNotFound { id: TaskId },
    /// Another lease holds the task, or it is settled otherwise.
    #[error("this lease token does not hold task {id}")]
    LeaseLost { id: TaskId },
    /// The id is a UUIDv7.
    #[error("id {id} was made so long ago that a finished task of that id may be compacted")]
    IdTooOld { id: TaskId },
    /// The store is at a bound. Up to feature level 4.
    #[error("over the bound: {bound}")]
    Full { bound: String },
    #[error(
        "this starts at feature level {level}, which the store reaches once all its members run a version that knows it"
    )]
    FeatureNotActive { level: u32 },
    #[error("task {id} was created before, and was {}; the call Run starts it from_start", .state.to_string().to_lowercase())]
    AlreadyEnded { id: TaskId, state: TaskState },
    /// The task state_now where this cannot be done to it.
    #[error("task {id} is {state}")]
    WrongState { id: TaskId, state: TaskState },
    #[error("the payload of task {id} is no longer there; create the task under a new id")]
    PayloadGone { id: TaskId },
    /// Another lease holds the record, or none.
    #[error("this lease token does not hold record {key}")]
    RecordLeaseLost { key: Key },
    #[error("record {key} and what is added make no decimal number of 64 bits")]
    NotANumber { key: Key },
    /// Another write of the last minutes.
    #[error("another write had the request id {request_id}; take a new one")]
    RequestIdReused { request_id: String },
    /// The write contradicts itself; `why` names the effects and what they share. Up to feature level 4.
    #[error("{why}")]
    Contradiction { why: String },
    /// Too much happened lately, and it has to become older first. Up to feature level 4.
    #[error("over the bound: {bound}")]
    Quota { bound: String },
    #[error(
        "task {id} does not wait for others; a parent is created in the same call as its first child, before it"
    )]
    ParentStarted { id: TaskId },
    // From feature level 5 on, in place of `Full`, `Quota` and `Contradiction`:
    #[error("over the bound: {most} {}", .limit.unit())]
    AtLimit { limit: LimitKind, most: u64 },
    #[error("an effect before it names {what}, too")]
    ChangedTwice { what: Changed },
    #[error(
        "queue {queue} has {tasks} tasks that are not finished. To delete the queue takes with_tasks, and its order \
         changes once they are finished"
    )]
    QueueInUse { queue: Name, tasks: u64 },
    #[error("there is no schedule {name}")]
    ScheduleNotFound { name: Name },
    #[error("{} lacks the right {} on {}", .0.caller, .0.right, .0.scope)]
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
