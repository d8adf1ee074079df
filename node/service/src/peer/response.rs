//! A response as peers exchange it, encoded with postcard. Fields and variants may only be appended.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use crate::request::{MemberView, PayloadCopy, Records, Response, Schedules};
use state::commands::{Claimed, Outcome, WriteResult};
use state::model::{ByResource, Encoded, Name, TaskView};
use state::query::{QueueCursor, RecordChanges, TaskPage, WorkflowPage};

/// Holds the position of a variant that no member sends. It has no values, so it never decodes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Reserved {}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum PeerResponse {
    Outcome(Outcome),
    Reserved1(Reserved),
    Reserved2(Reserved),
    Reserved3(Reserved),
    Reserved4(Reserved),
    Reserved5(Reserved),
    Records(Records),
    Changes(RecordChanges),
    Outcomes(Vec<Outcome>),
    Reserved9(Reserved),
    Members(Vec<MemberView>),
    Queue(Box<Encoded<v1::Queue>>),
    Reserved12(Reserved),
    Schedules(Schedules),
    Time { unix_ms: u64 },
    Claimed(Vec<Claimed<TaskView>>),
    Task(Box<TaskView>),
    Page(TaskPage),
    Queues(Vec<Encoded<v1::ListedQueue>>, Option<QueueCursor>),
    Acquired { written: WriteResult, lease_ms: u64 },
    Budgets(Option<ByResource<u64>>),
    Namespaces(Vec<Encoded<v1::ListedNamespace>>, Option<Name>),
    Count(Encoded<v1::CountResponse>),
    Failures(Encoded<v1::ListFailuresResponse>),
    CheckedLeases(Encoded<v1::CheckLeasesResponse>),
    QueueDeleted { outcome: Box<Outcome>, tasks: u64 },
    Payloads(Vec<PayloadCopy>),
    Workflow(Box<WorkflowPage>),
    Workers(Encoded<v1::ListWorkersResponse>),
    Workflows(Vec<Encoded<v1::ListedWorkflow>>, Option<u64>),
    Groups(Encoded<v1::ListGroupsResponse>),
}

impl From<Response> for PeerResponse {
    fn from(response: Response) -> PeerResponse {
        match response {
            Response::Outcome(outcome) => Self::Outcome(outcome),
            Response::Outcomes(outcomes) => Self::Outcomes(outcomes),
            Response::Acquired { written, lease_ms } => Self::Acquired { written, lease_ms },
            Response::Claimed(tasks) => Self::Claimed(tasks),
            Response::Task(task) => Self::Task(task),
            Response::Page(page) | Response::Searched(page, _) => Self::Page(page),
            Response::Workers(workers) => Self::Workers(Encoded(workers)),
            Response::Queue(queue) => Self::Queue(queue),
            Response::Queues(queues, next) => Self::Queues(queues, next),
            Response::Records(records) => Self::Records(records),
            Response::Changes(changes) => Self::Changes(changes),
            Response::Schedules(schedules) => Self::Schedules(schedules),
            Response::Members(members) => Self::Members(members),
            Response::Time { unix_ms } => Self::Time { unix_ms },
            Response::Budgets(budgets) => Self::Budgets(budgets),
            Response::Namespaces(namespaces, next) => Self::Namespaces(namespaces, next),
            Response::Revision(revision) => Self::Page(revision_page(revision)),
            Response::Count(count) => Self::Count(Encoded(count)),
            Response::Failures(failures) => Self::Failures(Encoded(failures)),
            Response::Payloads(copies) => Self::Payloads(copies),
            Response::Workflow(page) => Self::Workflow(page),
            Response::Workflows(page, next) => Self::Workflows(page, next),
            Response::Groups(page) => Self::Groups(page),
            Response::CheckedLeases(checked) => Self::CheckedLeases(Encoded(checked)),
            Response::QueueDeleted { outcome, tasks } => Self::QueueDeleted { outcome, tasks },
        }
    }
}

impl From<PeerResponse> for Response {
    fn from(response: PeerResponse) -> Response {
        match response {
            PeerResponse::Outcome(outcome) => Self::Outcome(outcome),
            PeerResponse::Outcomes(outcomes) => Self::Outcomes(outcomes),
            PeerResponse::Acquired { written, lease_ms } => Self::Acquired { written, lease_ms },
            PeerResponse::Claimed(tasks) => Self::Claimed(tasks),
            PeerResponse::Task(task) => Self::Task(task),
            PeerResponse::Page(page) => Self::Page(page),
            PeerResponse::Queue(queue) => Self::Queue(queue),
            PeerResponse::Queues(queues, next) => Self::Queues(queues, next),
            PeerResponse::Records(records) => Self::Records(records),
            PeerResponse::Changes(changes) => Self::Changes(changes),
            PeerResponse::Schedules(schedules) => Self::Schedules(schedules),
            PeerResponse::Members(members) => Self::Members(members),
            PeerResponse::Time { unix_ms } => Self::Time { unix_ms },
            PeerResponse::Budgets(budgets) => Self::Budgets(budgets),
            PeerResponse::Namespaces(namespaces, next) => Self::Namespaces(namespaces, next),
            PeerResponse::Payloads(copies) => Self::Payloads(copies),
            PeerResponse::Workflow(page) => Self::Workflow(page),
            PeerResponse::Workflows(page, next) => Self::Workflows(page, next),
            PeerResponse::Groups(page) => Self::Groups(page),
            PeerResponse::CheckedLeases(Encoded(checked)) => Self::CheckedLeases(checked),
            PeerResponse::QueueDeleted { outcome, tasks } => Self::QueueDeleted { outcome, tasks },
            PeerResponse::Workers(Encoded(workers)) => Self::Workers(workers),
            PeerResponse::Count(Encoded(count)) => Self::Count(count),
            PeerResponse::Failures(Encoded(failures)) => Self::Failures(failures),
        }
    }
}

/// Peers send a revision as an empty page of tasks.
fn revision_page(revision: u64) -> TaskPage {
    TaskPage {
        tasks: Vec::new(),
        next_after_seq: 0,
        revision,
    }
}
