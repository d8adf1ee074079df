//! Serves the requests that stay on the member that received them: watches, searches, and reads that wait for a
//! revision or a result.

use std::sync::Arc;
use std::time::Duration;

use taskstore_proto::v1;
use tokio::time::Instant;

use crate::bulk::{self, ACT_MARGIN};
use crate::error::AttemptError;
use crate::long_poll::LongPolls;
use crate::pool::Priority;
use crate::reader::Reader;
use crate::request::{Error, LocalRequest, Purpose, Request, Response};
use crate::router::Router;
use state::State;
use state::commands::{Action, BulkProgress, Command, Outcome, Target, TaskAction};
use state::model::{Caller, Encoded, Feature, Name, Permission, TaskRow};
use state::query::{
    Failures, GroupQuery, GroupScan, ListWorkflows, Search, StepEnd, WorkflowQuery,
};

/// After this time, a page of workflows is returned short.
const WORKFLOW_PAGE_TIME: Duration = Duration::from_millis(500);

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
                            let found = self.reader.read(&read, deadline).await;
                            self.with_health(found.map_err(AttemptError::into_error)?)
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
                by,
            } => {
                // Boxed, so that long polls do not hold the memory of this large future.
                Box::pin(self.search(*search, purpose, min_revision, by, deadline)).await
            }
            LocalRequest::Workflow { query, by } => {
                Box::pin(self.workflow(query, by, deadline)).await
            }
            LocalRequest::ListWorkflows { list, by } => {
                Box::pin(self.list_workflows(list, by, deadline)).await
            }
            LocalRequest::ListGroups(query) => Box::pin(self.list_groups(query, deadline)).await,
            LocalRequest::CheckLeases {
                namespace,
                leases,
                by,
            } => self.reader.state.read(|state| {
                let mut checked = v1::CheckLeasesResponse::default();
                for (id, token) in &leases {
                    let access = state.check_task(by.as_ref(), Permission::Work, &namespace, id);
                    if access.is_err() || !state.is_held_or_settled(&namespace, id, *token) {
                        checked.ended.push(id.to_text());
                    } else if state.is_paused(&namespace, id) {
                        checked.paused.push(id.to_text());
                    }
                }
                Ok(Response::CheckedLeases(checked))
            }),
        }
    }

    /// Marks a follower read of records if this member may have stopped applying the log.
    fn with_health(&self, mut response: Response) -> Response {
        if let Response::Records(records) = &mut response {
            let liveness = self.router.consensus.liveness();
            records.is_member_unhealthy = liveness.is_leaderless() || liveness.disk().is_stalled();
        }
        response
    }

    /// Waits until a read of the local state is linearizable.
    async fn catch_up(&self, namespace: &Name, deadline: Instant) -> Result<(), Error> {
        let revision = self.router.leader_revision(deadline).await?;
        self.long_polls.applied(revision, deadline).await?;
        self.reader.gate.check_namespace(namespace)
    }

    async fn list_groups(&self, query: GroupQuery, deadline: Instant) -> Result<Response, Error> {
        self.catch_up(&query.namespace, deadline).await?;
        let mut scan = GroupScan::default();
        loop {
            match self
                .reader
                .state
                .read(|state| state.list_groups(&query, &mut scan))
            {
                Some(page) => return Ok(Response::Groups(Encoded(page))),
                None => tokio::task::yield_now().await,
            }
        }
    }

    async fn list_workflows(
        &self,
        mut list: ListWorkflows,
        by: Option<Caller>,
        deadline: Instant,
    ) -> Result<Response, Error> {
        self.catch_up(&list.namespace, deadline).await?;
        let (mut page, until) = (
            Vec::new(),
            deadline.min(Instant::now() + WORKFLOW_PAGE_TIME),
        );
        while !self
            .reader
            .state
            .read(|state| list.step(state, by.as_ref(), &mut page))
            && Instant::now() < until
        {
            tokio::task::yield_now().await;
        }
        Ok(Response::Workflows(
            page.into_iter().map(Encoded).collect(),
            list.before_seq,
        ))
    }

    async fn workflow(
        &self,
        query: WorkflowQuery,
        by: Option<Caller>,
        deadline: Instant,
    ) -> Result<Response, Error> {
        self.catch_up(&query.namespace, deadline).await?;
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
        by: Option<Caller>,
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
            Purpose::Act(action) => {
                let pass = || self.act(search.clone(), action, by.as_ref(), deadline);
                let outcome = match search.criteria.seen {
                    // A second pass would take tasks that the caller's count has left out.
                    Some(_) => pass().await?,
                    None => bulk::in_passes(action, deadline, pass).await?,
                };
                Ok(Response::Outcome(outcome))
            }
        }
    }

    /// Sends the leader one command for each batch of tasks. If time runs out or a later batch fails, the outcome
    /// reports partial progress.
    async fn act(
        &self,
        mut search: Search,
        action: Action,
        by: Option<&Caller>,
        deadline: Instant,
    ) -> Result<Outcome, Error> {
        let left = deadline.saturating_duration_since(Instant::now());
        let (filter, until) = (
            Box::new(search.filter.clone()),
            deadline - ACT_MARGIN.min(left / 2),
        );
        let seen = search.criteria.seen;
        // A task that the caller's count has spared must stay, even if the action ends the reason for that.
        let wanted = move |state: &State, row: &TaskRow| match seen {
            Some(_) if !state.is_live_step(row) => action.changes(state, row),
            _ => action.selects(state, row),
        };
        // Before that level, only the search leaves out the tasks that have changed.
        let is_guarded = |state: &State| state.feature_level().has(Feature::GuardedActions);
        let seen = seen.filter(|_| self.reader.state.read(is_guarded));
        let mut progress = BulkProgress::default();
        let batches = async {
            loop {
                let (found, end) = self
                    .reader
                    .searcher
                    .next_batch(&mut search, wanted, until)
                    .await?;
                let act = Command::Act(TaskAction {
                    namespace: search.namespace.clone(),
                    target: Target::Found(filter.clone(), found),
                    action,
                    seen,
                });
                let request = match by {
                    Some(by) => Request::Write(act).with_caller(by.clone()),
                    None => Request::Write(act),
                };
                let response = self.router.route(request, deadline).await?;
                let more = match response {
                    Response::Outcome(outcome) if let Some(more) = outcome.bulk_progress() => more,
                    _ => {
                        let reason = "unexpected response from the leader".into();
                        return Err(Error::OutcomeUnknown { reason });
                    }
                };
                progress.advance(more);
                if more.next_after_seq != 0 || end == StepEnd::Finished {
                    return Ok(more.next_after_seq);
                }
                if Instant::now() >= until {
                    return Ok(search.filter.after_seq);
                }
            }
        };
        progress.next_after_seq = match batches.await {
            // Returning the error would claim that nothing was applied.
            Err(_) if progress.tasks > 0 => search.filter.after_seq,
            result => result?,
        };
        Ok(progress.into())
    }
}
