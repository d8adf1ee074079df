//! Runs searches on this member's state without stalling writes.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use taskstore_proto::v1;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::error::RETRY_AFTER;
use crate::request::Error;
use limits::{BATCH_ITEMS_MAX, PAGE_SIZE_MAX};
use state::State;
use state::commands::Action;
use state::model::TaskRow;
use state::query::{Failures, Search, StepEnd, TaskPage, collect};
use storage::shared_state::SharedState;

/// After this time, a page that has some tasks is returned short.
const PAGE_TIME: Duration = Duration::from_millis(500);

pub struct Searcher {
    state: Arc<SharedState>,
    /// Searches take turns, so any number of them delays other work as much as one.
    turn: Mutex<()>,
}

impl Searcher {
    pub fn new(state: Arc<SharedState>) -> Searcher {
        let turn = Mutex::default();
        Searcher { state, turn }
    }

    /// The page is empty only if no more tasks match.
    pub async fn page(
        &self,
        mut search: Search,
        size: u32,
        full: bool,
        deadline: Instant,
    ) -> Result<TaskPage, Error> {
        let size = (size as usize).clamp(1, PAGE_SIZE_MAX);
        loop {
            let (mut found, until) = (Vec::new(), deadline.min(Instant::now() + PAGE_TIME));
            let end = self
                .run(&mut search, until, |_, row| collect(&mut found, size, row))
                .await;
            let page = self
                .state
                .read(|state| state.page(&search, end, &found, full));
            if end == StepEnd::Finished || !page.tasks.is_empty() {
                return Ok(page);
            }
            if Instant::now() >= deadline {
                return Err(out_of_time());
            }
        }
    }

    pub async fn count(
        &self,
        search: Search,
        action: Option<Action>,
        deadline: Instant,
    ) -> Result<v1::CountResponse, Error> {
        let mut count = v1::CountResponse::default();
        let add = |state: &State, row: &TaskRow| {
            if action.is_none_or(|action| action.changes(state, row)) {
                count.tasks += 1;
                count.unfinished += u64::from(row.finished_ms().is_none());
            }
        };
        self.for_each(search, deadline, add).await?;
        Ok(count)
    }

    pub async fn failures(
        &self,
        mut search: Search,
        deadline: Instant,
    ) -> Result<v1::ListFailuresResponse, Error> {
        // If there are too many distinct errors, the recent ones get groups.
        search.newest_first = true;
        let mut failures = Failures::default();
        self.for_each(search, deadline, |state, row| failures.add(state, row))
            .await?;
        Ok(self.state.read(|state| failures.finish(state)))
    }

    /// Finds the next tasks that an action would change, as many as fit into one command.
    pub async fn next_batch(
        &self,
        search: &mut Search,
        action: Action,
        until: Instant,
    ) -> Result<(Vec<u64>, StepEnd), Error> {
        let mut found = Vec::new();
        let add = |state: &State, row: &TaskRow| match action.changes(state, row) {
            true => collect(&mut found, BATCH_ITEMS_MAX, row),
            false => ControlFlow::Continue(()),
        };
        match self.run(search, until, add).await {
            StepEnd::Paused if found.is_empty() => Err(out_of_time()),
            end => Ok((found, end)),
        }
    }

    async fn for_each(
        &self,
        mut search: Search,
        deadline: Instant,
        mut visit: impl FnMut(&State, &TaskRow),
    ) -> Result<(), Error> {
        let visit = |state: &State, row: &TaskRow| {
            visit(state, row);
            ControlFlow::Continue(())
        };
        match self.run(&mut search, deadline, visit).await {
            StepEnd::Finished => Ok(()),
            StepEnd::Stopped | StepEnd::Paused => Err(out_of_time()),
        }
    }

    async fn run(
        &self,
        search: &mut Search,
        until: Instant,
        mut visit: impl FnMut(&State, &TaskRow) -> ControlFlow<()>,
    ) -> StepEnd {
        loop {
            let _turn = self.turn.lock().await;
            let end = self
                .state
                .read(|state| search.step(state, |row| visit(state, row)));
            if end != StepEnd::Paused || Instant::now() >= until {
                return end;
            }
            tokio::task::yield_now().await;
        }
    }
}

fn out_of_time() -> Error {
    Error::Overloaded {
        bound: "the search did not reach the end of the queue before the deadline".into(),
        retry_after_ms: RETRY_AFTER.as_millis() as u64,
    }
}
