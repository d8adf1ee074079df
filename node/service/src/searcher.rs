//! Runs searches on this member's state without stalling writes.

mod payload_text;

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use taskstore_proto::v1;
use tokio::sync::Mutex;
use tokio::time::Instant;

use self::payload_text::PayloadText;
use crate::error::{RETRY_AFTER, unreadable};
use crate::request::Error;
use limits::{BATCH_ITEMS_MAX, PAGE_SIZE_MAX};
use state::State;
use state::commands::Action;
use state::model::{TaskRow, TaskState};
use state::query::{Failures, Search, StepEnd, TaskPage, collect};
use storage::shared_state::SharedState;

/// After this time, a page that has some tasks is returned short.
const PAGE_TIME: Duration = Duration::from_millis(500);

/// A step of a payload search reads this much, and one more payload.
const STEP_PAYLOAD_BYTES: usize = 1 << 20;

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

    /// The page is empty only if no more tasks match, or if it reports the progress of a payload search in percent.
    pub async fn page(
        &self,
        mut search: Search,
        size: u32,
        full: bool,
        deadline: Instant,
    ) -> Result<(TaskPage, Option<u32>), Error> {
        let size = (size as usize).clamp(1, PAGE_SIZE_MAX);
        loop {
            let (mut found, until) = (Vec::new(), deadline.min(Instant::now() + PAGE_TIME));
            let end = self
                .run(&mut search, until, |_, row| collect(&mut found, size, row))
                .await?;
            let page = self
                .state
                .read(|state| state.page(&search, end, &found, full));
            if !search.criteria.payload.is_empty() {
                let percent = match page.next_after_seq {
                    0 => 100,
                    _ => self.state.read(|state| search.percent_done(state)),
                };
                return Ok((page, Some(percent)));
            }
            if end == StepEnd::Finished || !page.tasks.is_empty() {
                return Ok((page, None));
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
        let mut count = self.state.read(|state| v1::CountResponse {
            before_ms: state.wall_time_ms() + 1,
            revision: state.revision(),
            ..Default::default()
        });
        let add = |state: &State, row: &TaskRow| {
            if action.is_some_and(|action| action.spares(state, row)) {
                count.spared += 1;
            } else if action.is_none_or(|action| action.changes(state, row)) {
                count.tasks += 1;
                count.unfinished += u64::from(row.finished_ms().is_none());
                if row.state() == TaskState::Running {
                    count.max_lease_token = count.max_lease_token.max(row.history().token);
                }
                let is_delete = action.is_some_and(|it| it.kind() == Action::Delete);
                count.needed += u64::from(is_delete && state.is_needed(row));
            }
        };
        self.for_each(search, deadline, add).await?;
        Ok(count)
    }

    /// `search.newest_first` orders the groups.
    pub async fn failures(
        &self,
        mut search: Search,
        deadline: Instant,
    ) -> Result<v1::ListFailuresResponse, Error> {
        // If there are too many distinct errors, the recent ones get groups.
        let newest_first = std::mem::replace(&mut search.newest_first, true);
        let mut failures = Failures::new(search.criteria.fingerprint);
        self.for_each(search, deadline, |state, row| failures.add(state, row))
            .await?;
        Ok(self
            .state
            .read(|state| failures.finish(state, newest_first)))
    }

    /// Finds the next tasks that are wanted, as many as fit into one command.
    pub async fn next_batch(
        &self,
        search: &mut Search,
        is_wanted: impl Fn(&State, &TaskRow) -> bool,
        until: Instant,
    ) -> Result<(Vec<u64>, StepEnd), Error> {
        let mut found = Vec::new();
        let add = |state: &State, row: &TaskRow| match is_wanted(state, row) {
            true => collect(&mut found, BATCH_ITEMS_MAX, row),
            false => ControlFlow::Continue(()),
        };
        match self.run(search, until, add).await? {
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
        match self.run(&mut search, deadline, visit).await? {
            StepEnd::Finished => Ok(()),
            StepEnd::Stopped | StepEnd::Paused => Err(out_of_time()),
        }
    }

    async fn run(
        &self,
        search: &mut Search,
        until: Instant,
        mut visit: impl FnMut(&State, &TaskRow) -> ControlFlow<()>,
    ) -> Result<StepEnd, Error> {
        let text = Some(&search.criteria.payload).filter(|it| !it.is_empty());
        let mut text = text.map(|it| PayloadText::new(it));
        loop {
            let _turn = self.turn.lock().await;
            let end = match &mut text {
                None => self
                    .state
                    .read(|state| search.step(state, |row| visit(state, row))),
                Some(text) => Box::pin(self.payload_step(search, text, &mut visit)).await?,
            };
            if end != StepEnd::Paused || Instant::now() >= until {
                return Ok(end);
            }
            tokio::task::yield_now().await;
        }
    }

    /// Reads the payloads of the next candidates, and does not hold the state meanwhile.
    async fn payload_step(
        &self,
        search: &mut Search,
        text: &mut PayloadText,
        mut visit: impl FnMut(&State, &TaskRow) -> ControlFlow<()>,
    ) -> Result<StepEnd, Error> {
        let (mut position, mut candidates, mut bytes) = (search.filter.after_seq, Vec::new(), 0);
        let add = |row: &TaskRow| {
            if bytes > STEP_PAYLOAD_BYTES {
                return ControlFlow::Break(());
            }
            bytes += row.payload_bytes as usize;
            candidates.push(row.seq.0);
            ControlFlow::Continue(())
        };
        let end = self.state.read(|state| search.step(state, add));
        let payloads = self.state.payloads_of(candidates.iter().copied()).await;
        let payloads = payloads.map_err(unreadable)?.into_iter();
        let matches = Vec::from_iter(payloads.map(|it| it.is_some_and(|it| text.is_in(&it))));
        Ok(self.state.read(|state| {
            for (seq, is_match) in candidates.into_iter().zip(matches) {
                let row = is_match.then(|| search.recheck(state, seq)).flatten();
                if row.is_some_and(|row| visit(state, row).is_break()) {
                    search.filter.after_seq = position;
                    return StepEnd::Stopped;
                }
                position = seq;
            }
            match end {
                StepEnd::Finished => StepEnd::Finished,
                StepEnd::Stopped | StepEnd::Paused => StepEnd::Paused,
            }
        }))
    }
}

fn out_of_time() -> Error {
    Error::Overloaded {
        bound: "the search did not reach the end of the queue before the deadline".into(),
        retry_after_ms: RETRY_AFTER.as_millis() as u64,
    }
}
