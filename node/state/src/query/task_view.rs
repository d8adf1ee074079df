//! Turns the rows of tasks and queues into the messages that callers get. No other place does.

use bytes::Bytes;
use taskstore_api::v1::{self, Wait};

use crate::model::{Carried, Phase, TaskRow, TaskState, TaskView, WallTime, failure};
use crate::store::State;

impl State {
    pub(crate) fn errors(&self, row: &TaskRow) -> Vec<v1::TaskError> {
        let Some(found) = self.tables.errors.get(&row.seq) else {
            return Vec::new();
        };
        let errors = found.errors.iter().map(|error| v1::TaskError {
            failed_ms: error.failed_ms.0,
            message: failure::message(&error.text),
        });
        let mut errors: Vec<_> = errors.collect();
        if let (Some(last), Some(text)) = (errors.last_mut(), &row.history().error) {
            last.message = failure::message(text);
        }
        errors
    }

    /// The most bytes that the task takes in an answer; only a `full` one has payload and result.
    pub(crate) fn response_bytes(&self, row: &TaskRow, full: bool) -> u64 {
        let errors = self.tables.errors.get(&row.seq).map_or(0, |found| {
            let last = row.history().error.as_ref();
            found.bytes() + last.map_or(0, |text| text.len() as u64)
        });
        let details = self.details(row.seq).map_or(0, |found| found.bytes());
        row.response_bytes(full) + errors + details
    }

    /// Returns a task without its payload, which is no part of the state.
    pub(crate) fn view(&self, row: &TaskRow, with_result: bool) -> TaskView {
        let (namespace, queue) = self
            .queue_names(row.queue)
            .expect("a queue outlives its tasks");
        let (seq, history) = (row.seq, row.history());
        // Failed attempts are counted; one that runs or has succeeded is the last.
        let has_last = matches!(row.state(), TaskState::Running | TaskState::Completed);
        let mut task = v1::Task {
            namespace: namespace.as_str().to_owned(),
            queue: queue.as_str().to_owned(),
            id: row.id.to_string(),
            kind: row.texts.kind.to_string(),
            content_type: row.texts.content_type.to_string(),
            priority: row.priority.into(),
            not_before_ms: row.not_before_ms.0,
            lease_ms: row.lease_ms.into(),
            attempts_max: row.attempts_max.into(),
            state: v1::TaskState::from(row.state()).into(),
            attempts: history.failures + u32::from(has_last),
            abandonments: history.abandonments,
            created_ms: row.created_ms.0,
            finished_ms: row.finished_ms().unwrap_or_default().0,
            lease_token: history.token,
            result: match &history.phase {
                Phase::Completed(done) if with_result => Bytes::copy_from_slice(&done.result),
                _ => Bytes::new(),
            },
            error: failure::message(history.error.as_deref().unwrap_or_default()),
            payload_bytes: row.payload_bytes.into(),
            revision: row.revision,
            errors: self.errors(row),
            ..v1::Task::default()
        };
        // Below feature level 3 members cannot pass these on, and every member has to give the same answer.
        if self.feature_level() >= 3 {
            let (waits_for, until_ms) = self.waits_for(row);
            (task.waits_for, task.waits_until_ms) = (waits_for.into(), until_ms.0);
            if let Some((running, _)) = history.phase.running() {
                task.worker = running.holder.worker.to_string();
            }
        }
        if let Some(links) = self.tables.links.get(&seq) {
            let parent = links
                .parent
                .and_then(|parent| self.tables.tasks.get(parent));
            task.parent = parent.map_or_else(String::new, |parent| parent.id.to_string());
            task.group = links.group.as_deref().unwrap_or_default().to_owned();
        }
        if let Some(parent) = self.tables.parents.get(&seq) {
            (task.children, task.children_failed) = (parent.children, parent.failed);
        }
        let details = self.details(seq);
        let carried = details.map_or_else(Carried::default, |found| found.view(&mut task));
        TaskView {
            seq: seq.0,
            task,
            carried,
        }
    }

    /// Returns why no worker has the task, and the wall time until which that lasts at least, if it is known.
    fn waits_for(&self, row: &TaskRow) -> (Wait, WallTime) {
        let meta = &self.tables.meta;
        match row.history().phase {
            Phase::Scheduled => (Wait::Time, row.not_before_ms),
            Phase::Retryable { due_ms } => (Wait::Retry, due_ms),
            Phase::RetryableLater { until_ms } => (Wait::Retry, meta.wall_time_at(until_ms)),
            Phase::Pending => (Wait::Children, WallTime::NONE),
            Phase::Available
            | Phase::AvailableAgain { .. }
            | Phase::AvailableInLine { .. }
            | Phase::AvailableOverdue => self.waits_in_line(row),
            Phase::Running(_)
            | Phase::RunningFor(..)
            | Phase::Completed(_)
            | Phase::Discarded { .. }
            | Phase::DiscardedWithPayload { .. }
            | Phase::Cancelled { .. }
            | Phase::CancelledForAnother { .. } => (Wait::Unspecified, WallTime::NONE),
        }
    }

    fn waits_in_line(&self, row: &TaskRow) -> (Wait, WallTime) {
        let queue = &self.index.queues[row.queue];
        if queue.rules.paused {
            return (Wait::Pause, WallTime::NONE);
        }
        if self.may_start(row.queue) == 0 {
            let starts_again = self.starts_again_at(row.queue);
            return match starts_again {
                Some(at_ms) => (Wait::Rate, self.tables.meta.wall_time_at(at_ms)),
                None => (Wait::QueueLimit, WallTime::NONE),
            };
        }
        let group = self
            .group(row.seq)
            .and_then(|group| queue.groups.get(group));
        if group.is_some_and(|group| group.running >= queue.rules.group_running_max) {
            return (Wait::GroupLimit, WallTime::NONE);
        }
        let first = queue.dispatch_order(&self.tables.tasks, u64::MAX).next();
        match first.is_some_and(|first| first.seq == row.seq) {
            true => (Wait::Worker, WallTime::NONE),
            false => (Wait::Turn, WallTime::NONE),
        }
    }
}
