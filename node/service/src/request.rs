//! The service's requests, responses and errors. Peers exchange all but `Response` encoded with postcard, so
//! fields and variants may only be appended.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use state::commands::{Action, Claim, Claimed, Command, Outcome, Write, WriteResult};
use state::model::{
    ByResource, Caller, Carried, Encoded, Key, Name, Rejection, ScheduleRow, TaskId, TaskView,
    Token,
};
use state::query::{
    GroupQuery, ListWorkflows, QueueCursor, QueueFilter, Record, RecordChanges, Search, Selection,
    TaskPage, WorkflowPage, WorkflowQuery,
};
use storage::types::MemberId;

/// Where a request comes from. A request from a peer is never forwarded again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    Client,
    Peer,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Request {
    /// A validated command. The leader adds the timestamps.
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
    /// A transaction that waits up to `wait_ms` while it is blocked.
    WriteRecords {
        write: Write,
        wait_ms: u64,
    },
    /// Commands that succeed or fail independently.
    WriteEach(Vec<Command>),
    Local(LocalRequest),
    ListQueues(ListQueues),
    /// Lists all members. When a peer sends it, the receiver reports only itself.
    ListMembers,
    GetQueue {
        namespace: Name,
        queue: Name,
    },
    ListSchedules(ListSchedules),
    /// Reads a member's system clock. Only peers send it.
    GetTime,
    DeleteQueue {
        namespace: Name,
        queue: Name,
        with_tasks: bool,
    },
    /// Runs a schedule now, creating its task with this id.
    RunSchedule {
        namespace: Name,
        name: Name,
        id: TaskId,
    },
    /// A request that the state must finish authorizing for this caller.
    WithCaller {
        by: Caller,
        #[serde(deserialize_with = "state::model::nested::deserialize")]
        request: Box<Request>,
    },
    /// Reads a member's own budgets. Only peers send it.
    GetBudgets,
    ListNamespaces {
        /// The page starts at the first name that is not less than this.
        from: String,
        page_size: u32,
    },
    /// Reads a member's own copies of payloads, by `seq`. Only peers send it.
    GetPayloads(Vec<u64>),
    /// `None` means all namespaces.
    ListWorkers(Option<Name>),
    /// Deletes a queue with its tasks, and with the whole workflows of its steps. From feature level 11 on.
    ForceDeleteQueue {
        namespace: Name,
        queue: Name,
    },
    /// Reads the store's revision. Peers send it in another form, so this variant has no encoding and stays the last.
    #[serde(skip)]
    GetRevision,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ListSchedules {
    pub namespace: Name,
    /// The page starts at the first name that is not less than this.
    pub from: String,
    pub page_size: u32,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ListQueues {
    pub filter: QueueFilter,
    pub from: QueueCursor,
    pub page_size: u32,
    pub samples: Samples,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Samples {
    None,
    Recent,
    Day,
}

/// A request that the receiving member serves itself. It is never forwarded.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum LocalRequest {
    /// A watch: waits up to `wait_ms` for the first change.
    Changes {
        query: ChangesAfter,
        wait_ms: u64,
        /// The caller whose permissions filter the changes, if authorization is enabled.
        by: Option<Caller>,
    },
    /// Reads local state once `min_revision` is applied, or reads from the leader if it is `None`. A `Get` waits up to
    /// `wait_ms` for the task to finish.
    Read {
        #[serde(deserialize_with = "state::model::nested::deserialize")]
        read: Box<Request>,
        min_revision: Option<u64>,
        wait_ms: u64,
    },
    /// Searches local state once `min_revision` is applied, or the leader's current revision if it is `None`.
    Search {
        search: Box<Search>,
        purpose: Purpose,
        min_revision: Option<u64>,
        by: Option<Caller>,
    },
    CheckLeases {
        namespace: Name,
        leases: Vec<(TaskId, Token)>,
        by: Option<Caller>,
    },
    /// Reads local state once the leader's current revision is applied.
    Workflow {
        query: WorkflowQuery,
        by: Option<Caller>,
    },
    /// Likewise.
    ListWorkflows {
        list: ListWorkflows,
        by: Option<Caller>,
    },
    /// Likewise.
    ListGroups(GroupQuery),
}

/// What becomes of the tasks that a search finds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Purpose {
    List {
        page_size: u32,
        with_payload: bool,
    },
    /// Counts those that the action would change, or all.
    Count(Option<Action>),
    GroupFailures,
    Act(Action),
}

impl Request {
    /// The long poll timeout, if the request has one.
    pub fn wait_ms(&mut self) -> Option<&mut u64> {
        match self {
            Request::Claim { wait_ms, .. }
            | Request::WriteRecords { wait_ms, .. }
            | Request::Local(
                LocalRequest::Changes { wait_ms, .. } | LocalRequest::Read { wait_ms, .. },
            ) => Some(wait_ms),
            Request::WithCaller { request, .. } => request.wait_ms(),
            _ => None,
        }
    }

    /// Attaches the caller, so that the state finishes the authorization.
    pub fn with_caller(self, by: Caller) -> Request {
        match self {
            Request::Local(LocalRequest::Changes { query, wait_ms, .. }) => {
                let by = Some(by);
                Request::Local(LocalRequest::Changes { query, wait_ms, by })
            }
            Request::Local(LocalRequest::Read {
                read,
                min_revision,
                wait_ms,
            }) => Request::Local(LocalRequest::Read {
                read: Box::new(read.with_caller(by)),
                min_revision,
                wait_ms,
            }),
            Request::Local(LocalRequest::CheckLeases {
                namespace, leases, ..
            }) => {
                let by = Some(by);
                Request::Local(LocalRequest::CheckLeases {
                    namespace,
                    leases,
                    by,
                })
            }
            Request::Local(LocalRequest::Search {
                search,
                purpose,
                min_revision,
                ..
            }) => Request::Local(LocalRequest::Search {
                search,
                purpose,
                min_revision,
                by: Some(by),
            }),
            Request::Local(LocalRequest::Workflow { query, .. }) => {
                Request::Local(LocalRequest::Workflow {
                    query,
                    by: Some(by),
                })
            }
            Request::Local(LocalRequest::ListWorkflows { list, .. }) => {
                Request::Local(LocalRequest::ListWorkflows { list, by: Some(by) })
            }
            request => Request::WithCaller {
                by,
                request: Box::new(request),
            },
        }
    }

    pub fn content(&self) -> (&Request, Option<&Caller>) {
        match self {
            Request::WithCaller { by, request } => (request, Some(by)),
            request => (request, None),
        }
    }

    /// The namespace that the request is confined to. Writes are left to their commands.
    pub(crate) fn namespace(&self) -> Option<&Name> {
        match self {
            Request::Get { namespace, .. }
            | Request::QueueStats { namespace, .. }
            | Request::GetRecords { namespace, .. }
            | Request::GetQueue { namespace, .. }
            | Request::DeleteQueue { namespace, .. }
            | Request::ForceDeleteQueue { namespace, .. }
            | Request::RunSchedule { namespace, .. }
            | Request::Local(LocalRequest::CheckLeases { namespace, .. }) => Some(namespace),
            Request::Local(LocalRequest::Search { search, .. }) => Some(&search.namespace),
            Request::Local(LocalRequest::Workflow { query, .. }) => Some(&query.namespace),
            Request::Local(LocalRequest::ListWorkflows { list, .. }) => Some(&list.namespace),
            Request::Local(LocalRequest::ListGroups(query)) => Some(&query.namespace),
            Request::Claim { claim, .. } => Some(&claim.namespace),
            Request::List(list) => Some(&list.namespace),
            Request::ListRecords(list) => Some(&list.namespace),
            Request::ListSchedules(list) => Some(&list.namespace),
            Request::ListWorkers(namespace) => namespace.as_ref(),
            Request::ListQueues(list) => list.filter.namespace.as_ref(),
            Request::WriteRecords { write, .. } => Some(&write.namespace),
            Request::Local(LocalRequest::Changes { query, .. }) => Some(&query.namespace),
            Request::Local(LocalRequest::Read { read: request, .. })
            | Request::WithCaller { request, .. } => request.namespace(),
            Request::Write(_)
            | Request::WriteEach(_)
            | Request::ListMembers
            | Request::GetTime
            | Request::GetBudgets
            | Request::GetPayloads(_)
            | Request::ListNamespaces { .. }
            | Request::GetRevision => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ListRecords {
    pub namespace: Name,
    pub prefix: String,
    pub descending: bool,
    pub page_size: u32,
    /// The last key of the previous page.
    pub after: Option<Key>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ChangesAfter {
    pub namespace: Name,
    pub prefix: String,
    pub after_revision: u64,
    /// Resumes within `after_revision`, after this key.
    pub after_key: Option<Key>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct List {
    pub namespace: Name,
    pub queue: Name,
    pub selection: Selection,
    pub page_size: u32,
    /// Only tasks with a greater `seq` are listed.
    pub after_seq: u64,
    pub with_payload: bool,
}

/// What a member has of a payload.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum PayloadCopy {
    Intact(Bytes),
    /// Its copy is damaged too, but it may still find another.
    Searching,
    Missing,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Response {
    Outcome(Outcome),
    /// The outcome of each command of a `WriteEach`.
    Outcomes(Vec<Outcome>),
    /// The outcome of a lone acquire, with the remaining lease time.
    Acquired {
        written: WriteResult,
        lease_ms: u64,
    },
    Claimed(Vec<Claimed<TaskView>>),
    Task(Box<TaskView>),
    Page(TaskPage),
    Queue(Box<Encoded<v1::Queue>>),
    /// A page of queues and the cursor of the next page.
    Queues(Vec<Encoded<v1::ListedQueue>>, Option<QueueCursor>),
    Records(Records),
    Changes(RecordChanges),
    Schedules(Schedules),
    Members(Vec<MemberView>),
    Time {
        unix_ms: u64,
    },
    Revision(u64),
    /// `None` until the member has measured its resources.
    Budgets(Option<ByResource<u64>>),
    /// A page of namespaces, and the first name of the next page.
    Namespaces(Vec<Encoded<v1::ListedNamespace>>, Option<Name>),
    Count(v1::CountResponse),
    Failures(v1::ListFailuresResponse),
    CheckedLeases(v1::CheckLeasesResponse),
    Payloads(Vec<PayloadCopy>),
    Workflow(Box<WorkflowPage>),
    /// A page of workflows, and the position of the next page.
    Workflows(Vec<Encoded<v1::ListedWorkflow>>, Option<u64>),
    Groups(Encoded<v1::ListGroupsResponse>),
    /// A page of a payload search, and its progress in percent.
    Searched(TaskPage, u32),
    Workers(v1::ListWorkersResponse),
    /// The queue afterwards, and how many of its tasks were deleted.
    QueueDeleted {
        outcome: Box<Outcome>,
        tasks: u64,
    },
}

// A response is copied several times on its way, so rare, large variants are boxed.
const _: () = assert!(size_of::<Response>() <= 128);

impl Response {
    pub fn queue(queue: v1::Queue) -> Response {
        Response::Queue(Box::new(Encoded(queue)))
    }

    /// Returns the carried fields of each task in the response, in order.
    pub fn carried(&self) -> Vec<Carried> {
        let of = |view: &TaskView| view.carried.clone();
        match self {
            Response::Claimed(tasks) => tasks.iter().map(|one| of(&one.task)).collect(),
            Response::Task(task) => vec![of(task)],
            Response::Page(page) => page.tasks.iter().map(of).collect(),
            Response::Workflow(page) => page.steps.tasks.iter().map(of).collect(),
            _ => Vec::new(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Schedules {
    pub schedules: Vec<ScheduleRow>,
    /// The first name of the next page.
    pub next: Option<Name>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MemberView {
    pub id: MemberId,
    pub name: String,
    pub is_voter: bool,
    /// `None` if the member did not respond.
    pub status: Option<MemberStatus>,
}

/// What a member reports about itself.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MemberStatus {
    pub leads: bool,
    pub ready: bool,
    pub disk_high_water: bool,
    pub version: String,
    pub applied_index: u64,
    /// Wall time of the newest state that the member has backed up or shipped since it started, or 0.
    pub backup_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Records {
    pub records: Vec<Record>,
    /// Whether there is another page.
    pub more: bool,
    pub revision: u64,
    /// Only a follower read sets it, so it is never sent to a peer.
    #[serde(skip)]
    pub is_member_unhealthy: bool,
}

/// Why a request failed. The messages are shown to callers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Rejected(Rejection),
    /// Nothing was appended, so the request can safely be retried on any member.
    #[error("{reason}")]
    Unavailable {
        cause: UnavailableCause,
        reason: String,
        retry_after_ms: u64,
    },
    /// A limit on work in flight was reached. Nothing was appended.
    #[error("limit exceeded: {bound}")]
    Overloaded { bound: String, retry_after_ms: u64 },
    /// A voter's disk is nearly full. Creates are rejected, but settles still succeed.
    #[error("a voter's disk is nearly full; tasks can still be settled")]
    DiskHighWater,
    /// The request may have taken effect. Retrying it with the same ids is safe.
    #[error("{reason}; retry with the same ids")]
    OutcomeUnknown { reason: String },
    /// The request or its response is too large to forward. Nothing was appended.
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
    Sealed,
}

impl Error {
    pub fn sealed() -> Error {
        Error::Unavailable {
            cause: UnavailableCause::Sealed,
            reason: "the store is sealed: a standby has taken over".into(),
            retry_after_ms: 0,
        }
    }
}
