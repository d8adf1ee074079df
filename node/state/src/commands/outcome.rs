//! The outcome of each command. Members exchange outcomes as postcard: only append variants and fields.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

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
    /// The granted lease duration in milliseconds.
    Extended(Result<u64, Rejection>),
    Reserved(Result<Vec<u64>, Rejection>),
    Acted(Vec<Result<Settled, Rejection>>),
    /// How many tasks matching a filter were changed, and where the next entry resumes (0 when done).
    ActedOnAll {
        tasks: u64,
        next_after_seq: u64,
    },
    Written(Result<WriteResult, WriteRejection>),
    /// The queue with its new settings.
    Queue(Result<Box<Encoded<v1::Queue>>, Rejection>),
    /// The schedule that was set, or the one that was deleted if it existed.
    Schedule(Result<Option<ScheduleRow>, Rejection>),
    /// The store is sealed or does not serve the namespace, so the command had no effect. Never sent to another member.
    Sealed,
    /// Whether nothing is left of the namespace.
    NamespaceDeleted(Result<bool, Rejection>),
    /// The first task matching a filter could not be changed. Never sent to another member.
    ActRejected(Rejection),
    // From feature level 9 on:
    /// The group with its new settings.
    Group(Result<Box<Encoded<v1::Group>>, Rejection>),
    /// In place of `ActedOnAll`, if tasks were spared.
    Pruned(BulkProgress),
    // From feature level 10 on:
    /// In place of `ActedOnAll` and `Pruned`, if tasks were deleted that a workflow still needed.
    Erased {
        progress: BulkProgress,
        needed: u64,
    },
    /// In place of `Acted`, if the workflows of the tasks at these positions go on after a cancel.
    Continuing {
        results: Vec<Result<Settled, Rejection>>,
        positions: Vec<u32>,
    },
    /// In place of `Created`, if the task at this position has rejected an atomic batch. From feature level 11 on.
    BatchRejected {
        at: u32,
        rejection: Rejection,
    },
}

/// How far a bulk action has come.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BulkProgress {
    pub tasks: u64,
    /// Tasks that the action has left alone, such as the steps of a running workflow.
    pub spared: u64,
    /// Tasks that it has deleted although a workflow needed them. `Outcome::Erased` carries this between members.
    #[serde(skip)]
    pub needed: u64,
    /// Where the next entry resumes, or 0 when done.
    pub next_after_seq: u64,
}

impl BulkProgress {
    /// Adds the progress of a later entry.
    pub fn advance(&mut self, later: BulkProgress) {
        self.tasks += later.tasks;
        self.spared += later.spared;
        self.needed += later.needed;
        self.next_after_seq = later.next_after_seq;
    }
}

impl From<BulkProgress> for Outcome {
    fn from(progress: BulkProgress) -> Outcome {
        match progress {
            BulkProgress {
                needed: needed @ 1..,
                ..
            } => Outcome::Erased {
                progress: BulkProgress {
                    needed: 0,
                    ..progress
                },
                needed,
            },
            BulkProgress {
                tasks,
                spared: 0,
                needed: 0,
                next_after_seq,
            } => Outcome::ActedOnAll {
                tasks,
                next_after_seq,
            },
            _ => Outcome::Pruned(progress),
        }
    }
}

impl Outcome {
    pub fn bulk_progress(&self) -> Option<BulkProgress> {
        match *self {
            Outcome::ActedOnAll {
                tasks,
                next_after_seq,
            } => Some(BulkProgress {
                tasks,
                next_after_seq,
                ..BulkProgress::default()
            }),
            Outcome::Erased { progress, needed } => Some(BulkProgress { needed, ..progress }),
            Outcome::Pruned(progress) => Some(progress),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Created {
    pub id: TaskId,
    pub revision: u64,
    /// Whether the task already existed.
    pub existed: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claimed<T = TaskRef> {
    pub task: T,
    pub token: Token,
    pub lease_ms: u64,
}

impl<T> Claimed<T> {
    pub fn with<U>(self, task: impl FnOnce(T) -> U) -> Claimed<U> {
        Claimed {
            task: task(self.task),
            token: self.token,
            lease_ms: self.lease_ms,
        }
    }
}

/// Identifies a claimed task. Every member applies the claim, but only the leader builds the full response.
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
    /// False if a condition failed, a record was leased by someone else, or an add exceeded its `max`.
    pub done: bool,
    /// The transaction's revision, which is also the token of any lease it acquired. If not `done`, the revision at
    /// which `found` was read.
    pub revision: u64,
    /// The new value of each add, in order.
    pub added: Vec<i64>,
    /// The records that blocked the transaction. Missing keys are omitted.
    pub found: Vec<Record>,
}
