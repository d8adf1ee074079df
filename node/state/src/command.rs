//! The commands in the log, and the outcomes of apply.
//!
//! An `Entry` holds commands that waited together, with the leader's two clocks. `apply` answers one `Outcome` a
//! command, in order. Both are persisted or sent as postcard, which is positional: variants and fields are only ever
//! appended (golden bytes in the tests).

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use taskstore_api::v1;

use super::access::Denial;
use super::access::guard::Called;
use super::access::row::AccessRow;
pub use super::creates::{CreateTasks, Creation, Extras, Tie, Unique};
use super::encoded::Encoded;
use super::id::{Key, Name, TaskId, Token};
use super::numbers::Seq;
pub use super::old::creates::Create;
use super::old::creates::Tasks;
use super::record::command::{Refused, Write, Written};
use super::schedule::command::Change;
use super::schedule::row::ScheduleRow;
pub use super::task::selection::Selection;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// The leader's monotonic time in office, summed over all leaders; leases run on it.
    pub lease_time_ms: u64,
    /// The leader's clock; `not_before` and retention run on it.
    pub wall_time_ms: u64,
    pub commands: Vec<Command>,
}

impl Entry {
    /// The bytes of an entry of commands that are encoded already, each on its own.
    pub fn assemble(
        lease_time_ms: u64,
        wall_time_ms: u64,
        commands: &[impl AsRef<[u8]>],
    ) -> Vec<u8> {
        // Three numbers of at most ten bytes stand before the commands.
        let lengths = commands.iter().map(|command| command.as_ref().len());
        let bytes = 30 + lengths.sum::<usize>();
        let head = (lease_time_ms, wall_time_ms, commands.len());
        let mut entry =
            postcard::to_extend(&head, Vec::with_capacity(bytes)).expect("numbers always encode");
        commands
            .iter()
            .for_each(|command| entry.extend_from_slice(command.as_ref()));
        entry
    }

    /// The feature level that it raises the store to, if it does.
    pub fn feature_level(&self) -> Option<u32> {
        let levels = self.commands.iter().filter_map(|command| match command {
            Command::SetLevel(level) => Some(*level),
            _ => None,
        });
        levels.max()
    }

    /// Lease time and wall time of an encoded entry; its commands are not looked at.
    pub fn clocks(encoded: &[u8]) -> Result<(u64, u64), postcard::Error> {
        postcard::take_from_bytes(encoded).map(|(clocks, _)| clocks)
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// Moves what is due: expired leases, `not_before`, back-offs, old finished rows.
    Tick,
    Create(Create),
    Claim(Claim),
    Settle(Vec<Settle>),
    Extend(Extend),
    ReserveMembers(ReserveMembers),
    SetLevel(u32),
    Act(Act),
    CreateUnique(#[serde(with = "Tasks::<Option<Unique>>")] CreateTasks),
    Write(Write),
    // From feature level 3 on:
    CreateTied(#[serde(with = "Tasks::<(Option<Unique>, Tie)>")] CreateTasks),
    SetRules(SetRules),
    Schedule(Change),
    // From feature level 5 on:
    CreateTasks(CreateTasks),
    /// Extends a lease, and says how far its worker is.
    Report(Extend, String),
    /// Sets who may do what; `None` lets everybody do everything.
    SetAccess(Option<Box<AccessRow>>),
    Called(Called),
}

impl Command {
    /// The command without its caller.
    pub fn content(&self) -> &Command {
        match self {
            Command::Called(called) => called.command.content(),
            command => command,
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        postcard::to_stdvec(self).expect("a command of plain values always encodes")
    }

    /// The tasks that it may create. Their payloads are read again from the log.
    pub fn into_new_tasks(self) -> Vec<NewTask> {
        match self {
            Command::Create(create) => create.tasks,
            Command::CreateUnique(create)
            | Command::CreateTied(create)
            | Command::CreateTasks(create) => create.with(|new| new.task).tasks,
            Command::Write(write) => write.new_tasks().cloned().collect(),
            Command::Schedule(change) => change.into_new_tasks(),
            Command::Called(called) => called.command.into_new_tasks(),
            _ => Vec::new(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NewTask {
    pub id: TaskId,
    pub kind: String,
    pub content_type: String,
    pub priority: u8,
    /// 0: now.
    pub not_before_ms: u64,
    pub lease_ms: u64,
    /// 0: the default of the store's feature level, from level 2 on.
    pub attempts_max: u32,
    /// First 128 bits of BLAKE3 over the payload, made by the proposer: apply never reads a payload.
    pub payload_hash: [u8; 16],
    pub payload: Bytes,
}

/// Changes the rules of a queue, which comes into being if it is not there.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SetRules {
    pub namespace: Name,
    pub queue: Name,
    pub change: RulesChange,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum RulesChange {
    Rules(Encoded<v1::QueueRules>),
    Paused(bool),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Claim {
    pub namespace: Name,
    /// Tried in order.
    pub queues: Vec<Name>,
    pub tasks_max: u32,
    /// One task is given even if it is larger.
    pub bytes_max: u64,
    /// 0: each task's own.
    pub lease_ms: u64,
    /// The retry of a claim gets the same tasks while they run.
    pub claim_id: String,
    pub worker: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    pub namespace: Name,
    pub id: TaskId,
    pub token: Token,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Settle {
    pub lease: Lease,
    pub action: SettleAction,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum SettleAction {
    Complete {
        result: Bytes,
    },
    Fail {
        error: String,
        retry_after_ms: Option<u64>,
        discard: bool,
    },
    /// Back to available: no attempt, no abandonment.
    Release,
    /// A release after a wait.
    ReleaseLater {
        delay_ms: u64,
    },
}

impl SettleAction {
    /// Bytes that the caller brings along.
    pub fn bytes(&self) -> usize {
        match self {
            SettleAction::Complete { result } => result.len(),
            SettleAction::Fail { error, .. } => error.len(),
            SettleAction::Release | SettleAction::ReleaseLater { .. } => 0,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Extend {
    pub lease: Lease,
    /// 0: the task's own.
    pub lease_ms: u64,
}

/// Runs, cancels or deletes tasks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Act {
    pub namespace: Name,
    pub target: Target,
    pub action: Action,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    Ids(Vec<TaskId>),
    /// All that match, up to a limit for each entry.
    Filter(Filter),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Filter {
    pub queue: Name,
    pub selection: Selection,
    /// Empty: each kind.
    pub kind: String,
    /// 0: those that are not finished, too.
    pub finished_from_ms: u64,
    /// 0: without an end.
    pub finished_before_ms: u64,
    /// Where the entry before this one ended.
    pub after_seq: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// A discarded or cancelled task starts anew with all its attempts; one that waits need not wait any more.
    Run,
    /// The task does not run any more. Its worker, if it has one, loses its lease.
    Cancel,
    /// The task is forgotten at once, and its id is free again.
    Delete,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ReserveMembers {
    /// The same operation gets the same numbers.
    pub operation_id: String,
    pub count: u32,
    /// Numbers given are above this one: the highest in any membership the leader has applied.
    pub above: u64,
}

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
    Written(Result<Written, Refused>),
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
pub struct Claimed<T = Picked> {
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
pub struct Picked {
    pub seq: Seq,
    pub namespace: Name,
    pub id: TaskId,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settled {
    pub state: TaskState,
    pub revision: u64,
}

/// The state of a task.
///
/// ```text
/// create ─▶ scheduled ─due─▶ available ─claim─▶ running ─complete─▶ completed
///                               ▲  ▲   ▲          │ │ │
///                               │  │   └─release──┘ │ └─fail, attempts left─▶ retryable ─due─┐
///                               │  └──lease ran out─┤                                        │
///                               │                   └─fail for good, abandoned─▶ discarded   │
///                               └────────────────────────────────────────────────────────────┘
/// ```
///
/// From feature level 2 on, a task whose lease ran out is retryable first, each unfinished one can be cancelled, and a
/// discarded or cancelled one can be run again. From level 3 on, a task that others name as their parent is pending
/// until they are finished.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum TaskState {
    Scheduled,
    Available,
    Running,
    Retryable,
    Completed,
    Discarded,
    /// From feature level 2 on.
    Cancelled,
    /// Waits until other tasks are finished. From feature level 3 on.
    Pending,
}

impl TaskState {
    /// The number of states.
    pub const COUNT: usize = TaskState::Pending as usize + 1;
    pub const ALL: [TaskState; TaskState::COUNT] = [
        TaskState::Scheduled,
        TaskState::Available,
        TaskState::Running,
        TaskState::Retryable,
        TaskState::Completed,
        TaskState::Discarded,
        TaskState::Cancelled,
        TaskState::Pending,
    ];
    pub const FINISHED: [TaskState; 3] = [
        TaskState::Completed,
        TaskState::Discarded,
        TaskState::Cancelled,
    ];
}

/// The name in the protocol, such as `RUNNING`.
impl fmt::Display for TaskState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = v1::TaskState::from(*self).as_str_name();
        f.write_str(name.trim_start_matches("TASK_STATE_"))
    }
}

impl From<TaskState> for v1::TaskState {
    fn from(state: TaskState) -> v1::TaskState {
        match state {
            TaskState::Scheduled => v1::TaskState::Scheduled,
            TaskState::Available => v1::TaskState::Available,
            TaskState::Running => v1::TaskState::Running,
            TaskState::Retryable => v1::TaskState::Retryable,
            TaskState::Completed => v1::TaskState::Completed,
            TaskState::Discarded => v1::TaskState::Discarded,
            TaskState::Cancelled => v1::TaskState::Cancelled,
            TaskState::Pending => v1::TaskState::Pending,
        }
    }
}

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
    #[error("id {id} was made so long ago that a finished task of that id may be forgotten")]
    IdTooOld { id: TaskId },
    /// The store is at a bound. Up to feature level 4.
    #[error("over the bound: {bound}")]
    Full { bound: String },
    #[error(
        "this starts at feature level {level}, which the store reaches once all its members run a version that knows it"
    )]
    FeatureNotActive { level: u32 },
    #[error("task {id} was created before, and was {}; the call Run starts it anew", .state.to_string().to_lowercase())]
    GivenUp { id: TaskId, state: TaskState },
    /// The task stands where this cannot be done to it.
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
    #[error("over the bound: {most} {}", .limit.words())]
    AtLimit { limit: Limit, most: u64 },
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
pub enum Limit {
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

/// The record, task or unique key that an effect of a write changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Changed {
    Record(Key),
    Task(TaskId),
    UniqueKey(String),
}
