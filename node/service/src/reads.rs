//! Reads the rows and payloads of this member.

use std::slice;
use std::time::Instant;

use bytes::Bytes;

use super::clock::now_ms;
use super::records::get_records;
use super::request::{Error, List, ListQueues, Request, Response, UnavailableCause};
use super::{Miss, Service, unavailable};
use state::State;
use state::model::{Encoded, Permission, Rejection, TaskView};
use state::query::QueuePage;

impl Service {
    /// Reads the rows of this member.
    pub(super) async fn read(&self, request: &Request) -> Result<Response, Miss> {
        let (request, by) = request.content();
        match request {
            Request::Get {
                namespace,
                id,
                with_payload,
            } => {
                let shown = self.state.read(|state| {
                    state.check_task(by, Permission::Read, namespace, id).ok()?;
                    state.get(namespace, id)
                });
                let missing =
                    Miss::Final(Error::Rejected(Rejection::TaskNotFound { id: id.clone() }));
                let mut shown = Box::new(shown.ok_or(missing)?);
                match with_payload {
                    true => self.attach(slice::from_mut(&mut shown)).await?,
                    false => shown.task.result.clear(),
                }
                Ok(Response::Task(shown))
            }
            Request::List(list) => self.page(list).await,
            Request::ListQueues(ListQueues {
                filter,
                from,
                page_size,
                with_recent,
            }) => {
                let QueuePage { mut queues, next } = self.state.read(|state| {
                    state.list_queues(by, filter, from, *page_size as usize, now_ms())
                });
                if *with_recent {
                    self.recent.fill(&mut queues);
                }
                Ok(Response::Queues(
                    queues.into_iter().map(Encoded).collect(),
                    next,
                ))
            }
            Request::GetQueue { namespace, queue } | Request::QueueStats { namespace, queue } => {
                let queue = self
                    .state
                    .read(|state| state.queue(namespace, queue, now_ms()));
                Ok(Response::Queue(Encoded(queue)))
            }
            Request::GetRecords { namespace, keys } => {
                let read = |state: &State| get_records(state, namespace, keys);
                let records = self.state.read(read).map_err(Miss::Final)?;
                Ok(Response::Records(records))
            }
            Request::ListRecords(list) => Ok(Response::Records(self.list_records(list, by).await)),
            Request::ListSchedules(list) => Ok(Response::Schedules(self.list_schedules(list, by))),
            // Each member is asked, whichever leads.
            Request::ListMembers | Request::TellTime => Err(Miss::NotHere),
            Request::Write(_)
            | Request::Claim { .. }
            | Request::WriteRecords { .. }
            | Request::DeleteQueue { .. }
            | Request::RunSchedule { .. }
            | Request::WriteEach(_)
            | Request::Called { .. }
            | Request::Here(_) => Err(Miss::Final(unavailable(
                UnavailableCause::NotReady,
                "the request is not a read",
            ))),
        }
    }

    pub(super) async fn confirm(&self, deadline: Instant) -> Result<(), Miss> {
        // A large future costs time whenever it moves, and this one would be part of the future of every call.
        let confirmed = Box::pin(self.consensus.confirm_leadership());
        match tokio::time::timeout_at(deadline.into(), confirmed).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(Miss::NotHere),
        }
    }

    async fn page(&self, list: &List) -> Result<Response, Miss> {
        let (place, size) = ((&list.namespace, &list.queue), list.page_size as usize);
        let (after, full) = (list.after_seq, list.with_payload);
        let read = |state: &State| state.list(place, &list.selection, after, size, full);
        let mut page = self.state.read(read);
        if full {
            self.attach(&mut page.tasks).await?;
        }
        Ok(Response::Page(page))
    }

    pub(super) async fn payloads<'a>(
        &self,
        tasks: impl ExactSizeIterator<Item = &'a TaskView>,
    ) -> Result<Vec<Option<Bytes>>, Miss> {
        self.state.payloads(tasks).await.map_err(|error| {
            tracing::warn!(%error, "cannot read payloads");
            Miss::Final(unavailable(
                UnavailableCause::NotReady,
                "cannot read payloads: the member's disk is full",
            ))
        })
    }

    /// Adds the payloads to the tasks. A task without a payload was finished meanwhile and is read again, so
    /// that an unfinished task never comes without its payload.
    async fn attach(&self, tasks: &mut [TaskView]) -> Result<(), Miss> {
        let payloads = self.payloads(tasks.iter()).await?;
        for (shown, payload) in tasks.iter_mut().zip(payloads) {
            if let Some(payload) = payload {
                shown.task.payload = payload;
            } else if let Some(now) = self.state.read(|state| state.get_by_seq(shown.seq)) {
                *shown = now;
            }
        }
        Ok(())
    }
}
