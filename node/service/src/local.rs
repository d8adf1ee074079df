//! Serves the requests that stay on the member that received them: watches, searches, and reads that wait for a
//! revision or a result.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::error::AttemptError;
use crate::leader::writes::ACT_MARGIN;
use crate::long_poll::LongPolls;
use crate::pool::Priority;
use crate::reader::Reader;
use crate::request::{Error, LocalRequest, Purpose, Request, Response};
use crate::router::Router;
use state::commands::{Action, Command, Outcome, Target, TaskAction};
use state::model::{Caller, Permission};
use state::query::{Failures, Search, StepEnd, WorkflowQuery};

pub struct LocalReads {
    pub long_polls: Arc<LongPolls>,
    pub reader: Reader,
    pub router: Arc<Router>,
}

impl LocalReads {
    pub async fn serve(&self, local: LocalRequest, deadline: Instant) -> Result<Response, Error> {
        let until = |wait_ms| deadline.min(Instant::now() + Duration::from_millis(wait_ms));
        match local {
            LocalRequest::Changes { query, wait_ms, by } => {
                let until = until(wait_ms);
                self.long_polls
                    .applied(query.after_revision, deadline)
                    .await?;
                let changes = self.long_polls.changes(&query, by.as_ref(), until).await?;
                Ok(Response::Changes(changes))
            }
            LocalRequest::Read {
                read,
                min_revision,
                wait_ms,
            } => {
                let until = until(wait_ms);
                loop {
                    let found = match min_revision {
                        Some(min_revision) => {
                            self.long_polls.applied(min_revision, deadline).await?;
                            self.reader
                                .read(&read, deadline)
                                .await
                                .map_err(AttemptError::into_error)?
                        }
                        None => {
                            let read = Request::clone(&read);
                            self.router.route(read, deadline).await?
                        }
                    };
                    match found {
                        Response::Task(found)
                            if found.task.finished_ms == 0 && Instant::now() < until =>
                        {
                            self.long_polls.finished(found, until).await?;
                        }
                        found => return Ok(found),
                    }
                }
            }
            LocalRequest::Search {
                search,
                purpose,
                min_revision,
            } => {
                // Boxed, so that long polls do not hold the memory of this large future.
                Box::pin(self.search(*search, purpose, min_revision, deadline)).await
            }
            LocalRequest::Workflow { query, by } => {
                Box::pin(self.workflow(query, by, deadline)).await
            }
            LocalRequest::CheckLeases {
                namespace,
                mut leases,
                by,
            } => {
                self.reader.state.read(|state| {
                    let may_work = |id: &_| {
                        state
                            .check_task(by.as_ref(), Permission::Work, &namespace, id)
                            .is_ok()
                    };
                    leases.retain(|(id, token)| {
                        !(may_work(id) && state.is_held_or_settled(&namespace, id, *token))
                    });
                });
                Ok(Response::EndedLeases(
                    leases.into_iter().map(|(id, _)| id).collect(),
                ))
            }
        }
    }

    async fn workflow(
        &self,
        query: WorkflowQuery,
        by: Option<Caller>,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let revision = self.router.leader_revision(deadline).await?;
        self.long_polls.applied(revision, deadline).await?;
        self.reader.gate.check_namespace(&query.namespace)?;
        let page = self
            .reader
            .state
            .read(|state| state.workflow_page(by.as_ref(), &query));
        let mut page = Box::new(page.map_err(Error::Rejected)?);
        if query.with_payload {
            let attached = self.reader.attach_payloads(&mut page.steps.tasks).await;
            attached.map_err(AttemptError::into_error)?;
        }
        Ok(Response::Workflow(page))
    }

    async fn search(
        &self,
        search: Search,
        purpose: Purpose,
        min_revision: Option<u64>,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let revision = match min_revision {
            Some(revision) => revision,
            None => self.router.leader_revision(deadline).await?,
        };
        self.long_polls.applied(revision, deadline).await?;
        let Reader {
            gate,
            searcher,
            pool,
            ..
        } = &self.reader;
        gate.check_namespace(&search.namespace)?;
        match purpose {
            Purpose::List {
                page_size,
                with_payload,
            } => {
                let page = self.reader.page(search, page_size, with_payload, deadline);
                page.await.map_err(AttemptError::into_error)
            }
            Purpose::Count(action) => {
                let count = searcher.count(search, action, deadline).await?;
                Ok(Response::Count(count))
            }
            Purpose::GroupFailures => {
                let _permit = pool.reserve(None, Failures::BYTES_MAX, Priority::Normal)?;
                Ok(Response::Failures(
                    searcher.failures(search, deadline).await?,
                ))
            }
            Purpose::Act(action) => self.act(search, action, deadline).await,
        }
    }

    /// Sends the leader one command for each batch of tasks. If time runs out or a later batch fails, the outcome
    /// reports partial progress.
    async fn act(
        &self,
        mut search: Search,
        action: Action,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let left = deadline.saturating_duration_since(Instant::now());
        let (filter, until) = (
            Box::new(search.filter.clone()),
            deadline - ACT_MARGIN.min(left / 2),
        );
        let mut tasks = 0;
        let batches = async {
            loop {
                let (found, end) = self
                    .reader
                    .searcher
                    .next_batch(&mut search, action, until)
                    .await?;
                let act = Command::Act(TaskAction {
                    namespace: search.namespace.clone(),
                    target: Target::Found(filter.clone(), found),
                    action,
                });
                let response = self.router.route(Request::Write(act), deadline).await?;
                let Response::Outcome(Outcome::ActedOnAll {
                    tasks: more,
                    next_after_seq,
                }) = response
                else {
                    let reason = "unexpected response from the leader".into();
                    return Err(Error::OutcomeUnknown { reason });
                };
                tasks += more;
                if next_after_seq != 0 || end == StepEnd::Finished {
                    return Ok(next_after_seq);
                }
                if Instant::now() >= until {
                    return Ok(search.filter.after_seq);
                }
            }
        };
        let next_after_seq = match batches.await {
            // Returning the error would claim that nothing was applied.
            Err(_) if tasks > 0 => search.filter.after_seq,
            result => result?,
        };
        Ok(Response::Outcome(Outcome::ActedOnAll {
            tasks,
            next_after_seq,
        }))
    }
}
