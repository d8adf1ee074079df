//! The requests to the store and its answers, as values. Members send each other the same values, encoded
//! with postcard, when a follower forwards to the leader. So fields and variants are only ever appended.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use taskstore_api::v1;

use super::old;
use state::commands::{Claim, Claimed, Command, Outcome, Write, WriteResult};
use state::legacy::LegacyCounters;
use state::model::{Caller, Carried, Encoded, Key, Name, Rejection, ScheduleRow, TaskId, TaskView};
use state::query::{QueueCursor, QueueFilter, Record, RecordChanges, Selection, TaskPage};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Request {
    /// Create, Settle or Extend. The sender has validated it, and the leader stamps the time.
    Write(Command),
    Claim {
        claim: Claim,
        wait_ms: u64,
    },
    Get {
        namespace: Name,
        id: TaskId,
        with_payload: bool,
    },
    List(List),
    QueueStats {
        namespace: Name,
        queue: Name,
    },
    GetRecords {
        namespace: Name,
        keys: Vec<Key>,
    },
    ListRecords(ListRecords),
    /// Waits up to `wait_ms` until the write can be done.
    WriteRecords {
        write: Write,
        wait_ms: u64,
    },
    /// Commands that succeed or fail one by one.
    WriteEach(Vec<Command>),
    Here(Here),
    ListQueues(ListQueues),
    /// Asks for all members. A member that another one asks answers for itself alone.
    ListMembers,
    /// Asks for a queue with its rules.
    GetQueue {
        namespace: Name,
        queue: Name,
    },
    ListSchedules(ListSchedules),
    /// Asks a member for its system clock. Only members ask.
    TellTime,
    // From feature level 5 on:
    DeleteQueue {
        namespace: Name,
        queue: Name,
        with_tasks: bool,
    },
    /// Creates the task of a schedule now, under this id.
    RunSchedule {
        namespace: Name,
        name: Name,
        id: TaskId,
    },
    /// A request in which the state has to look what its caller may do.
    Called {
        by: Caller,
        request: Box<Request>,
    },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ListSchedules {
    pub namespace: Name,
    /// The place in the order of names at which the page begins.
    pub from: String,
    pub page_size: u32,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ListQueues {
    pub filter: QueueFilter,
    pub from: QueueCursor,
    pub page_size: u32,
    pub with_recent: bool,
}

/// A request that the member that a client asks serves by itself. It is never sent to another member.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Here {
    /// Waits up to `wait_ms` for a first change.
    Changes {
        ask: ChangesAfter,
        wait_ms: u64,
        /// The caller whose rules cut the changes, if the store has rules.
        by: Option<Caller>,
    },
    /// Reads the rows that this member has, once it has applied `min_revision`. Without that, the leader reads.
    /// A `Get` waits up to `wait_ms` until the task is finished.
    Read {
        read: Box<Request>,
        min_revision: Option<u64>,
        wait_ms: u64,
    },
}

impl Request {
    /// Returns how long the request may wait, if it is one that waits.
    pub fn wait_ms(&mut self) -> Option<&mut u64> {
        match self {
            Request::Claim { wait_ms, .. }
            | Request::WriteRecords { wait_ms, .. }
            | Request::Here(Here::Changes { wait_ms, .. } | Here::Read { wait_ms, .. }) => {
                Some(wait_ms)
            }
            Request::Called { request, .. } => request.wait_ms(),
            _ => None,
        }
    }

    /// Makes the state look what the caller may do.
    pub fn called_by(self, by: Caller) -> Request {
        match self {
            Request::Here(Here::Changes { ask, wait_ms, .. }) => Request::Here(Here::Changes {
                ask,
                wait_ms,
                by: Some(by),
            }),
            Request::Here(Here::Read {
                read,
                min_revision,
                wait_ms,
            }) => Request::Here(Here::Read {
                read: Box::new(read.called_by(by)),
                min_revision,
                wait_ms,
            }),
            request => Request::Called {
                by,
                request: Box::new(request),
            },
        }
    }

    /// Returns what is asked for, and the caller if the state has to look what it may do.
    pub fn content(&self) -> (&Request, Option<&Caller>) {
        match self {
            Request::Called { by, request } => (request, Some(by)),
            request => (request, None),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ListRecords {
    pub namespace: Name,
    pub prefix: String,
    pub descending: bool,
    pub page_size: u32,
    /// The last key of the page before this one.
    pub after: Option<Key>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ChangesAfter {
    pub namespace: Name,
    pub prefix: String,
    pub after_revision: u64,
    /// Changes of the revision itself are wanted from behind this key on.
    pub after_key: Option<Key>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct List {
    pub namespace: Name,
    pub queue: Name,
    pub selection: Selection,
    pub page_size: u32,
    /// Only tasks with a greater `seq` are listed. 0 starts at the beginning.
    pub after_seq: u64,
    pub with_payload: bool,
}

/// The service answers with none of the variants `Old…` and `More`: `old.rs` makes and reads them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Response {
    Outcome(Outcome),
    OldClaimed(Vec<Claimed<old::Task>>),
    OldTask(Box<old::Task>),
    OldPage(TaskPage<old::Task>),
    OldStats(LegacyCounters),
    /// The counters, and the number of cancelled tasks.
    OldCounts(LegacyCounters, u64),
    Records(Records),
    Changes(RecordChanges),
    /// The outcome of each command of a `WriteEach`.
    Outcomes(Vec<Outcome>),
    OldQueues(Vec<old::Queue>, Option<QueueCursor>, Vec<Vec<old::Sample>>),
    Members(Vec<MemberView>),
    Queue(Encoded<v1::Queue>),
    /// An answer, and for each of its items an encoded message with the fields that came after level 1.
    More(Box<Response>, Vec<Bytes>),
    Schedules(Schedules),
    Time {
        unix_ms: u64,
    },
    // Between members from feature level 5 on:
    Claimed(Vec<Claimed<TaskView>>),
    Task(Box<TaskView>),
    Page(TaskPage),
    /// A page of queues, and where the next page begins.
    Queues(Vec<Encoded<v1::ListedQueue>>, Option<QueueCursor>),
    /// A write that has only acquired a record, and what is left of the lease.
    Acquired {
        written: WriteResult,
        lease_ms: u64,
    },
}

impl Response {
    /// Returns the carried fields of each task in the answer, in order.
    pub fn carried(&self) -> Vec<Carried> {
        let of = |shown: &TaskView| shown.carried.clone();
        match self {
            Response::Claimed(tasks) => tasks.iter().map(|one| of(&one.task)).collect(),
            Response::Task(task) => vec![of(task)],
            Response::Page(page) => page.tasks.iter().map(of).collect(),
            _ => Vec::new(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Schedules {
    pub schedules: Vec<ScheduleRow>,
    /// The name with which the next page begins.
    pub next: Option<Name>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MemberView {
    pub id: u64,
    pub name: String,
    pub is_voter: bool,
    /// `None` if the member did not answer.
    pub said: Option<MemberFacts>,
}

/// The facts that a member tells about itself.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MemberFacts {
    pub leads: bool,
    pub ready: bool,
    pub disk_high_water: bool,
    pub version: String,
    pub applied_index: u64,
    /// Wall time of the newest state that the member has put into a bucket since it started, as a backup or as
    /// shipped log; 0 for none.
    pub backup_ms: u64,
}

/// Records as they were at one moment.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Records {
    pub records: Vec<Record>,
    /// Whether further records follow on the next page.
    pub more: bool,
    pub revision: u64,
}

/// Why a request was not served, in words for its caller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Rejected(Rejection),
    /// Nothing was appended, so the request can safely be sent again, to any member.
    #[error("{reason}")]
    Unavailable {
        cause: UnavailableCause,
        reason: String,
        retry_after_ms: u64,
    },
    /// A limit on work in flight was reached. Nothing was appended.
    #[error("limit exceeded: {bound}")]
    Overloaded { bound: String, retry_after_ms: u64 },
    /// A voter's disk is nearly full. Creates are refused, and settles are not.
    #[error("a voter's disk is nearly full; tasks can still be settled")]
    DiskHighWater,
    /// An entry was appended, and its outcome is unknown. The same request with the same ids can safely be
    /// sent again.
    #[error("{reason}; retry with the same ids")]
    OutcomeUnknown { reason: String },
    /// The request, or its answer, is larger than members can forward. Nothing was appended.
    #[error("limit exceeded: {bound}")]
    TooLarge { bound: String },
    #[error(
        "that revision has been compacted; list the records again, and watch from the revision of the first page"
    )]
    Compacted,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum UnavailableCause {
    NoLeader,
    NotReady,
}
