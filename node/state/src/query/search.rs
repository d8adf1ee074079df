//! Searches a queue for lists, counts and bulk actions. A search runs in short steps, and apply continues between them.

use std::borrow::Cow;
use std::ops::ControlFlow;

use serde::{Deserialize, Serialize};

use super::fingerprint::Fingerprint;
use super::selection::TaskFilter;
use crate::data::State;
use crate::model::{Name, Seen, Seq, TaskRow, TaskState, failure};
use limits::SEARCH_STEP_ROWS_MAX;

/// Examining this much error text costs about as much as visiting a row.
const ERROR_BYTES_PER_ROW: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Search {
    pub namespace: Name,
    /// Its `after_seq` is the position of the search, in either order.
    pub filter: TaskFilter,
    pub criteria: Criteria,
    pub newest_first: bool,
}

/// The criteria that only a search evaluates. The default of each matches every task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Criteria {
    pub group: String,
    /// A part of the last error, in ASCII lower case.
    pub error: String,
    pub fingerprint: Option<Fingerprint>,
    pub since_ms: u64,
    pub before_ms: u64,
    /// A part of the payload, in ASCII lower case. Payloads are outside the state, so the caller of `step` compares it.
    pub payload: String,
    /// Only tasks that have not changed since. Only an action has it, so it is not part of page tokens.
    #[serde(skip)]
    pub seen: Option<Seen>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepEnd {
    /// No task is left.
    Finished,
    /// The visitor has declined a task. The next step would begin with it.
    Stopped,
    /// The step has reached its limit.
    Paused,
}

impl Criteria {
    /// Whether a match reveals something about a payload or an error. The pattern names every field, so that a new
    /// criterion needs this decision.
    pub fn reads_user_data(&self) -> bool {
        let Criteria {
            error,
            fingerprint,
            payload,
            group: _,
            since_ms: _,
            before_ms: _,
            seen: _,
        } = self;
        !error.is_empty() || fingerprint.is_some() || !payload.is_empty()
    }

    pub fn has_error(&self) -> bool {
        !self.error.is_empty() || self.fingerprint.is_some()
    }

    fn matches(&self, row: &TaskRow, state: &State) -> bool {
        let is_wanted = |error: Cow<str>| {
            (self.error.is_empty() || error.to_ascii_lowercase().contains(&self.error))
                && self.fingerprint.is_none_or(|it| it.matches(&error))
        };
        (self.group.is_empty() || row.group().is_some_and(|it| **it == self.group))
            && (self.since_ms == 0 || state.last_event_ms(row) >= self.since_ms)
            && (self.before_ms == 0 || state.last_event_ms(row) < self.before_ms)
            && !row.has_changed_since(self.seen)
            && (self.payload.is_empty() || row.payload().is_some())
            && (!self.has_error() || last_error(row).is_some_and(is_wanted))
    }
}

impl Search {
    pub fn new(namespace: Name, filter: TaskFilter) -> Search {
        Search {
            namespace,
            filter,
            criteria: Criteria::default(),
            newest_first: false,
        }
    }

    pub(super) fn matches(&self, row: &TaskRow, state: &State) -> bool {
        self.filter.matches(row) && self.criteria.matches(row, state)
    }

    /// Returns a task that a step has found, if it still matches.
    pub fn recheck<'a>(&self, state: &'a State, seq: u64) -> Option<&'a TaskRow> {
        let row = state.tables.tasks.get(Seq(seq))?;
        self.matches(row, state).then_some(row)
    }

    /// Roughly how much of the queue is behind the position.
    pub fn percent_done(&self, state: &State) -> u32 {
        let ends = state
            .queue_id(&self.namespace, &self.filter.queue)
            .and_then(|id| {
                let tasks = &state.index.queues[id].tasks;
                Some((tasks.after(0).next()?.0, tasks.before(u64::MAX).next()?.0))
            });
        let (first, last) = ends.unwrap_or_default();
        let position = self.filter.after_seq.clamp(first, last);
        let done = if self.newest_first {
            last - position
        } else {
            position - first
        };
        (100 * done / (last - first + 1)) as u32
    }

    /// Visits the next matching tasks, and advances the position.
    pub fn step(
        &mut self,
        state: &State,
        mut visit: impl FnMut(&TaskRow) -> ControlFlow<()>,
    ) -> StepEnd {
        let Some(id) = state.queue_id(&self.namespace, &self.filter.queue) else {
            return StepEnd::Finished;
        };
        let (queue, states) = (&state.index.queues[id], &self.filter.selection.states);
        if !states.is_empty() && states.iter().all(|it| queue.counts[*it as usize] == 0) {
            return StepEnd::Finished;
        }
        let seqs: &mut dyn Iterator<Item = Seq> = match (self.newest_first, self.filter.after_seq) {
            (false, seq) => &mut queue.tasks.after(seq),
            (true, 0) => &mut queue.tasks.before(u64::MAX),
            (true, seq) => &mut queue.tasks.before(seq),
        };
        let mut cost = 0;
        for row in seqs.filter_map(|seq| state.tables.tasks.get(seq)) {
            if cost >= SEARCH_STEP_ROWS_MAX {
                return StepEnd::Paused;
            }
            if self.matches(row, state) && visit(row).is_break() {
                return StepEnd::Stopped;
            }
            cost += 1 + row.history().error.as_deref().map_or(0, str::len) / ERROR_BYTES_PER_ROW;
            self.filter.after_seq = row.seq.0;
        }
        StepEnd::Finished
    }
}

/// A visitor that adds tasks to `found` until it has `max`.
pub fn collect(found: &mut Vec<u64>, max: usize, row: &TaskRow) -> ControlFlow<()> {
    if found.len() == max {
        return ControlFlow::Break(());
    }
    found.push(row.seq.0);
    ControlFlow::Continue(())
}

/// Up to feature level 7 a lease expiration stores no error, but a crashing worker must not look like no failure at all.
pub(super) fn last_error(row: &TaskRow) -> Option<Cow<'_, str>> {
    let history = row.history();
    match (&history.error, row.state()) {
        (Some(error), _) => Some(failure::message(error)),
        (None, TaskState::Retryable) if history.lease_expirations > 0 => {
            Some(failure::message(failure::LEASE_EXPIRED))
        }
        (None, _) => (history.failures > 0).then(Cow::default),
    }
}

impl State {
    /// When the task finished, or else last failed, or else was created.
    pub(super) fn last_event_ms(&self, row: &TaskRow) -> u64 {
        let failed = || Some(row.errors().last()?.failed_ms);
        row.finished_ms()
            .or_else(failed)
            .unwrap_or(row.created_ms)
            .0
    }
}
