//! What apply returns for each command. Members exchange it as postcard: variants and fields are only ever appended.

use serde::{Deserialize, Serialize};
use taskstore_api::v1;

use crate::model::{
    Encoded, Name, Rejection, ScheduleRow, Seq, TaskId, TaskState, Token, WriteRejection,
};
use crate::query::Record;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Outcome {
    Done,
    Created(Vec<Result<Created, Rejection>>),
    /// Never sent to another member, which gets `Response::Claimed` instead.
    Claimed(Vec<Claimed>),
    Settled(Vec<Result<Settled, Rejection>>),
    /// The lease now held, in milliseconds from the extend.
    Extended(Result<u64, Rejection>),
    Reserved(Result<Vec<u64>, Rejection>),
    Acted(Vec<Result<Settled, Rejection>>),
    /// How many tasks of a filter were changed, and where the next entry begins; 0 at the end.
    ActedOnAll {
        tasks: u64,
        next_after_seq: u64,
    },
    Written(Result<WriteResult, WriteRejection>),
    /// The queue as its new rules leave it.
    Queue(Result<Encoded<v1::Queue>, Rejection>),
    /// The schedule as it was set, or as it was before it was deleted, if there was one.
    Schedule(Result<Option<ScheduleRow>, Rejection>),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Created {
    pub id: TaskId,
    pub revision: u64,
    /// The same task was there already: this was a retry.
    pub existed: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claimed<T = TaskRef> {
    pub task: T,
    pub token: Token,
    pub lease_ms: u64,
}

impl<T> Claimed<T> {
    /// The same lease with its task in another form.
    pub fn with<U>(self, task: impl FnOnce(T) -> U) -> Claimed<U> {
        Claimed {
            task: task(self.task),
            token: self.token,
            lease_ms: self.lease_ms,
        }
    }
}

/// Names a task that a claim has got. Every member applies the claim, and only the leader makes an answer of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskRef {
    pub seq: Seq,
    pub namespace: Name,
    pub id: TaskId,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settled {
    pub state: TaskState,
    pub revision: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteResult {
    /// False if a condition was not met, a record was leased by another, or an add went beyond its `max`.
    pub done: bool,
    /// The revision of the write, which is the token of each lease it acquired; if it was not done, that of `found`.
    pub revision: u64,
    /// The new value of each add, in order.
    pub added: Vec<i64>,
    /// The records that stood in the direction. A key without a record is not in here.
    pub found: Vec<Record>,
}
