//! Serves reads from this member's state and payload store.

mod records;
mod repairs;

use std::slice;
use std::sync::Arc;

use bytes::Bytes;
use taskstore_proto::v1;
use tokio::time::Instant;

use self::records::{get_records, list_records};
pub use self::repairs::Repairs;
use crate::clock::now_ms;
use crate::error::{AttemptError, unavailable, unreadable};
use crate::gate::{Gate, RequestClass};
use crate::pool::{Exhausted, Permit, Pool, Priority};
use crate::recent_stats::RecentStats;
use crate::request::{
    Error, ListQueues, ListSchedules, Request, Response, Schedules, UnavailableCause,
};
use crate::searcher::Searcher;
use crate::workers::Workers;
use limits::{BATCH_BYTES_MAX, RESPONSE_ROW_BYTES};
use state::State;
use state::model::{Caller, Encoded, Name, Permission, Rejection, TaskView};
use state::query::{QueuePage, Search, TaskFilter};
use storage::shared_state::SharedState;

#[derive(Clone)]
pub struct Reader {
    pub state: Arc<SharedState>,
    pub gate: Arc<Gate>,
    pub recent: Arc<RecentStats>,
    pub workers: Arc<Workers>,
    pub searcher: Arc<Searcher>,
    pub pool: Arc<Pool>,
    pub repairs: Arc<Repairs>,
}

impl Reader {
    /// Reads local state. For a linearizable read, confirm the leadership first.
    pub async fn read(
        &self,
        request: &Request,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        // The namespace may have moved while the leadership was being confirmed.
        self.gate.check_request(RequestClass::Attempt, request)?;
        let (request, by) = request.content();
        match request {
            Request::Get {
                namespace,
                id,
                with_payload,
            } => {
                let view = self.state.read(|state| {
                    state.check_task(by, Permission::to_view(*with_payload), namespace, id)?;
                    state
                        .get(namespace, id)
                        .ok_or_else(|| Rejection::TaskNotFound { id: id.clone() })
                });
                let mut view = Box::new(view.map_err(Error::Rejected)?);
                match with_payload {
                    true => self.attach_payloads(slice::from_mut(&mut view)).await?,
                    false => view.task.result.clear(),
                }
                Ok(Response::Task(view))
            }
            Request::List(list) => {
                let mut filter = TaskFilter::new(list.queue.clone(), list.selection.clone());
                filter.after_seq = list.after_seq;
                let search = Search::new(list.namespace.clone(), filter);
                self.page(search, list.page_size, list.with_payload, deadline)
                    .await
            }
            Request::ListQueues(ListQueues {
                filter,
                from,
                page_size,
                samples,
            }) => {
                let QueuePage { mut queues, next } = self.state.read(|state| {
                    state.list_queues(by, filter, from, *page_size as usize, now_ms())
                });
                self.recent.fill(&mut queues, *samples);
                self.workers.fill(&mut queues, Instant::now());
                let queues = queues.into_iter().map(Encoded).collect();
                Ok(Response::Queues(queues, next))
            }
            Request::GetQueue { namespace, queue } | Request::QueueStats { namespace, queue } => {
                let queue = self
                    .state
                    .read(|state| state.queue(namespace, queue, now_ms()));
                Ok(Response::queue(queue))
            }
            Request::GetRecords { namespace, keys } => {
                let records = self.state.read(|state| get_records(state, namespace, keys));
                Ok(Response::Records(records?))
            }
            Request::ListRecords(list) => {
                Ok(Response::Records(list_records(&self.state, list, by).await))
            }
            Request::ListSchedules(list) => Ok(Response::Schedules(self.list_schedules(list, by))),
            Request::ListNamespaces { from, page_size } => {
                let list = |state: &State| state.list_namespaces(by, from, *page_size as usize);
                let (namespaces, next) = self.state.read(list);
                Ok(Response::Namespaces(
                    namespaces.into_iter().map(Encoded).collect(),
                    next,
                ))
            }
            Request::ListWorkers(only) => {
                let is_wanted = |namespace: &Name, queue: &Name| {
                    only.as_ref().is_none_or(|only| only == namespace)
                        && self
                            .state
                            .read(|state| state.may_see_queue(by, namespace, queue))
                };
                let workers = self.workers.list(Instant::now(), is_wanted);
                Ok(Response::Workers(v1::ListWorkersResponse { workers }))
            }
            Request::GetRevision => Ok(Response::Revision(self.state.read(State::revision))),
            // Every member serves these itself.
            Request::ListMembers
            | Request::GetTime
            | Request::GetBudgets
            | Request::GetPayloads(_) => Err(AttemptError::NotLeader),
            Request::Write(_)
            | Request::Claim { .. }
            | Request::WriteRecords { .. }
            | Request::DeleteQueue { .. }
            | Request::ForceDeleteQueue { .. }
            | Request::RunSchedule { .. }
            | Request::WriteEach(_)
            | Request::WithCaller { .. }
            | Request::Local(_) => Err(AttemptError::Final(unavailable(
                UnavailableCause::NotReady,
                "the request is not a read",
            ))),
        }
    }

    /// Omits schedules that the caller may not read, so the page may be short.
    fn list_schedules(&self, list: &ListSchedules, by: Option<&Caller>) -> Schedules {
        let (count, bytes) = (list.page_size as usize, BATCH_BYTES_MAX);
        let (schedules, next) = self
            .state
            .read(|state| state.schedules(by, &list.namespace, &list.from, count, bytes));
        Schedules { schedules, next }
    }

    pub async fn page(
        &self,
        search: Search,
        size: u32,
        full: bool,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        let (mut page, percent) = self.searcher.page(search, size, full, deadline).await?;
        if full {
            self.attach_payloads(&mut page.tasks).await?;
        }
        Ok(match percent {
            Some(percent) => Response::Searched(page, percent),
            None => Response::Page(page),
        })
    }

    /// Reserves memory for a response with these tasks and their payloads, unless it is small. `reserved` is what the
    /// caller has for it already.
    pub fn reserve<'a>(
        &self,
        tasks: impl Iterator<Item = &'a TaskView>,
        reserved: Option<Permit>,
        priority: Priority,
    ) -> Result<Option<Permit>, Exhausted> {
        let bytes_of = |TaskView { task, .. }: &TaskView| {
            RESPONSE_ROW_BYTES + task.payload_bytes as usize + task.result.len()
        };
        self.pool
            .reserve_response(tasks.map(bytes_of).sum(), reserved, priority)
    }

    /// The payloads hold `permit` until the response is encoded. A payload is `None` if its task no longer has one, or if
    /// it is damaged and was not repaired in time.
    pub async fn payloads<'a>(
        &self,
        tasks: impl ExactSizeIterator<Item = &'a TaskView> + Clone,
        permit: Option<Permit>,
    ) -> Result<Vec<Option<Bytes>>, AttemptError> {
        let mut payloads = self
            .state
            .payloads(tasks.clone())
            .await
            .map_err(unreadable)?;
        let mut absent = Vec::new();
        for (task, payload) in tasks.clone().zip(&payloads) {
            absent.extend(payload.is_none().then_some(task.seq));
        }
        absent.retain(|seq| self.has_payload(*seq));
        if !absent.is_empty() {
            let is_done = || {
                absent
                    .iter()
                    .all(|seq| !self.state.is_damaged(*seq) || !self.has_payload(*seq))
            };
            Box::pin(self.repairs.wait(is_done)).await;
            payloads = Box::pin(self.state.payloads(tasks))
                .await
                .map_err(unreadable)?;
        }
        if let Some(permit) = permit
            && let Some(first) = payloads.iter_mut().flatten().next()
        {
            *first = permit.attach(std::mem::take(first));
        }
        Ok(payloads)
    }

    fn has_payload(&self, seq: u64) -> bool {
        self.state
            .read(|state| state.tables().payload(seq).is_some())
    }

    /// A task whose payload is gone has finished in the meantime and is read again, so that an unfinished task is never
    /// returned without its payload.
    pub async fn attach_payloads(&self, tasks: &mut [TaskView]) -> Result<(), AttemptError> {
        let permit = self.reserve(tasks.iter(), None, Priority::Normal);
        let permit = permit.map_err(Error::from)?;
        let payloads = self.payloads(tasks.iter(), permit).await?;
        for (view, payload) in tasks.iter_mut().zip(payloads) {
            if let Some(payload) = payload {
                view.task.payload = payload;
            } else if self.has_payload(view.seq) {
                let reason = format!(
                    "the payload of task {} is damaged, and not repaired yet",
                    view.task.id
                );
                return Err(AttemptError::Final(unavailable(
                    UnavailableCause::NotReady,
                    &reason,
                )));
            } else if let Some(now) = self.state.read(|state| state.get_by_seq(view.seq)) {
                *view = now;
            }
        }
        Ok(())
    }
}
