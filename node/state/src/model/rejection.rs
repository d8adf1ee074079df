//! The reasons for which apply rejects a command. Persisted as postcard: only append variants.

use serde::{Deserialize, Serialize};

use super::{Denial, Key, Level, Name, SettingsConflict, Shortage, TaskId, TaskState};

/// A rejected command changes nothing. The `Display` texts are not part of the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    #[error("a different task with id {id} already exists")]
    Duplicate { id: TaskId },
    #[error("task {id} not found")]
    TaskNotFound { id: TaskId },
    /// Another lease holds the task, or it was settled differently.
    #[error("lease on task {id} lost: the lease token is not current")]
    LeaseLost { id: TaskId },
    /// Only for ids that are a UUIDv7.
    #[error(
        "id {id} is too old to deduplicate: a finished task with this id may already have been deleted"
    )]
    IdTooOld { id: TaskId },
    /// A store-wide limit was reached. Up to feature level 4.
    #[error("limit exceeded: {bound}")]
    Full { bound: String },
    #[error(
        "this requires feature level {level}, which is enabled once all members run a version that supports it"
    )]
    FeatureNotActive { level: Level },
    #[error("task {id} already exists and was {}; use Run to retry it", .state.to_string().to_lowercase())]
    AlreadyEnded { id: TaskId, state: TaskState },
    /// The action is not valid in the task's current state.
    #[error("task {id} is {state}")]
    WrongState { id: TaskId, state: TaskState },
    #[error("the payload of task {id} is no longer retained; create the task with a new id")]
    PayloadGone { id: TaskId },
    /// The record has another lease, or none.
    #[error("lease on record {key} lost: the lease token is not current")]
    RecordLeaseLost { key: Key },
    #[error("record {key} is not a decimal integer, or the sum overflows 64 bits")]
    NotANumber { key: Key },
    #[error("request id {request_id} was already used for a different write; use a new one")]
    RequestIdReused { request_id: String },
    /// Two effects change the same target. Up to feature level 4.
    #[error("{message}")]
    Contradiction { message: String },
    /// A limit that lifts over time was reached. Up to feature level 4.
    #[error("limit exceeded: {bound}")]
    Quota { bound: String },
    #[error(
        "task {id} is not waiting for children; create a parent in the same call as its first child, ahead of it"
    )]
    ParentStarted { id: TaskId },
    // From feature level 5 on, in place of `Full`, `Quota` and `Contradiction`:
    #[error("limit exceeded: {max} {}", .limit.unit())]
    AtLimit { limit: LimitKind, max: u64 },
    #[error("an earlier effect already changes {what}")]
    ChangedTwice { what: Changed },
    #[error(
        "queue {queue} has {tasks} unfinished tasks, or results that a workflow needs; deleting it requires with_tasks, and ordered can only change once they finish"
    )]
    QueueInUse { queue: Name, tasks: u64 },
    #[error("schedule {name} not found")]
    ScheduleNotFound { name: Name },
    #[error("{} lacks the {} permission on {}", .0.caller, .0.permission, .0.scope)]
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
    #[error("namespace {namespace} has moved to the store {successor}")]
    NamespaceMoved {
        namespace: Name,
        successor: Box<str>,
    },
    /// The store came from a split of other namespaces.
    #[error("namespace {namespace} is not served by this store")]
    NamespaceNotServed { namespace: Name },
    #[error("namespace {namespace} has not moved to another store, so it cannot be deleted")]
    NamespaceNotMoved { namespace: Name },
    /// From feature level 7 on.
    #[error("{0}")]
    NoSpace(Box<Shortage>),
    // From feature level 8 on:
    #[error(
        "task {id} runs only after its children have completed; if one has failed, retry it or the whole workflow"
    )]
    NeedsSuccess { id: TaskId },
    // From feature level 11 on:
    #[error("{} {}", .0.field(), .0)]
    SettingsConflict(SettingsConflict),
    #[error("task {id} has changed since max_revision; read it again")]
    TaskChanged { id: TaskId },
    #[error(
        "lease on task {id} lost: the step was cancelled; release it once its handler has returned"
    )]
    LeaseCancelled { id: TaskId },
    #[error(
        "step {id} is final, because a later step has started or its workflow has closed; create a new workflow"
    )]
    StepFinal { id: TaskId },
    #[error("step {id} was cancelled through a later step; retry that step, or the whole workflow")]
    CancelledLater { id: TaskId },
    #[error(
        "task {id} is a step of a running or stuck workflow; cancel the workflow and wait for it, or pass force"
    )]
    WorkflowLive { id: TaskId },
    #[error(
        "queue {queue} has {steps} steps of running or stuck workflows; cancel them and wait, or pass force"
    )]
    QueueHasSteps { queue: Name, steps: u64 },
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
                | Rejection::NoSpace(_)
        )
    }

    /// Whether a retry was rejected because no step could run again.
    pub(crate) fn is_futile_retry(&self) -> bool {
        matches!(
            self,
            Rejection::StepFinal { .. }
                | Rejection::CancelledLater { .. }
                | Rejection::PayloadGone { .. }
        )
    }

    /// Whether clients retry the request unchanged.
    pub fn is_temporary(&self) -> bool {
        matches!(self, Rejection::NoSpace(shortage) if shortage.is_temporary)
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
    /// The size of recent transactions, which shrinks over time.
    WriteBytes,
    /// The size of all labels, traces and progress.
    DetailsBytes,
    // From feature level 7 on:
    NamespaceQueues,
    NamespaceSchedules,
    // From feature level 8 on:
    WorkflowSteps,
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
            LimitKind::WorkflowSteps => "steps in a workflow",
            LimitKind::NamespaceQueues => "queues, which is this namespace's share; delete some",
            LimitKind::NamespaceSchedules => {
                "schedules, which is this namespace's share; delete some"
            }
        }
    }
}

/// A record, task or unique key that an effect changes. Feature levels 1 to 4 store its `Display` text, so that must
/// not change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
pub enum Changed {
    #[display("record {_0}")]
    Record(Key),
    #[display("task {_0}")]
    Task(TaskId),
    #[display("unique key {_0}")]
    UniqueKey(String),
}

/// A rejected transaction. `at` is the offending condition or effect, or `None` if it was rejected as a whole.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteRejection {
    pub at: Option<WritePart>,
    pub rejection: Rejection,
}

/// The zero-based index of a condition or effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WritePart {
    Condition(u32),
    Effect(u32),
}
