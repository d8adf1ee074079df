//! Converts task rows into the messages that callers see.

use bytes::Bytes;
use taskstore_proto::v1::{self, Wait};

use crate::data::State;
use crate::model::{Carried, Phase, TaskRow, TaskState, TaskView, WallTime, failure};

impl State {
    /// Returns a task without its payload, which is stored outside the state.
    pub(crate) fn view(&self, row: &TaskRow, with_result: bool) -> TaskView {
        let (namespace, queue) = self
            .queue_names(row.queue)
            .expect("a queue outlives its tasks");
        let (seq, history) = (row.seq, row.history());
        // Attempts are the failures, plus the running or successful one.
        let has_last = matches!(row.state(), TaskState::Running | TaskState::Completed);
        let mut task = v1::Task {
            namespace: namespace.as_str().to_owned(),
            queue: queue.as_str().to_owned(),
            id: row.id.to_text(),
            kind: String::from(&*row.texts.kind),
            content_type: String::from(&*row.texts.content_type),
            priority: row.priority.into(),
            not_before_ms: row.not_before_ms.0,
            lease_ms: row.lease_ms.into(),
            max_attempts: row.max_attempts.into(),
            state: v1::TaskState::from(row.state()).into(),
            attempts: history.failures + u32::from(has_last),
            lease_expirations: history.lease_expirations.into(),
            created_ms: row.created_ms.0,
            finished_ms: row.finished_ms().unwrap_or_default().0,
            lease_token: history.token,
            result: match &history.phase {
                Phase::Completed(done) | Phase::CompletedWithPayload(done) if with_result => {
                    Bytes::copy_from_slice(&done.result)
                }
                _ => Bytes::new(),
            },
            error: failure::message(history.error.as_deref().unwrap_or_default()).into(),
            payload_bytes: row.payload_bytes.into(),
            revision: row.revision,
            errors: self.errors(row),
            ..v1::Task::default()
        };
        let (waits_for, until_ms) = self.waits_for(row);
        (task.waits_for, task.waits_until_ms) = (waits_for.into(), until_ms.0);
        task.namespace_full = waits_for == Wait::QueueLimit && self.start_capacity(row.queue) > 0;
        if let Some((running, _)) = history.phase.running() {
            task.worker = String::from(&*running.holder.worker);
        }
        if let Some(start) = &history.start {
            task.started_ms = start.started_ms.0;
            if row.state() != TaskState::Running {
                task.last_worker = start.worker.as_str().into();
            } else if task.worker.is_empty() {
                // A late extend has no claim that names the worker.
                task.worker = start.worker.as_str().into();
            }
        }
        if let Some(links) = self.tables.links.get(&seq) {
            let parent = links
                .parent
                .and_then(|parent| self.tables.tasks.get(parent));
            task.parent = parent.map_or_else(String::new, |parent| parent.id.to_string());
            task.group = links.group.as_deref().unwrap_or_default().to_owned();
        }
        let counts = self.child_counts(seq);
        (task.children, task.children_failed) = (counts.children, counts.failed);
        task.step = self.is_step(seq);
        if let Some(step) = self.step(seq) {
            let named = step.waits_with.and_then(|seq| self.tables.tasks.get(seq));
            task.waits_with = named.map_or_else(String::new, |row| row.id.to_text());
            task.cleanup = step.is_cleanup;
        }
        let unhandled_ms = u64::from(history.unhandled().waited_s) * 1_000;
        let is_claimed = row.state() == TaskState::Running;
        if is_claimed || unhandled_ms > 0 {
            task.unhandled_ms = Some(unhandled_ms);
        }
        let details = self.details(seq);
        let carried = details.map_or_else(Carried::default, |found| found.view(&mut task));
        TaskView {
            seq: seq.0,
            task,
            carried,
        }
    }

    /// An upper bound on the task's size in a response. Only a `full` response includes the payload and result.
    pub(crate) fn response_bytes(&self, row: &TaskRow, full: bool) -> u64 {
        let errors = self.tables.errors.get(&row.seq).map_or(0, |found| {
            let last = row.history().error.as_ref();
            found.bytes() + last.map_or(0, |text| text.len() as u64)
        });
        let details = self.details(row.seq).map_or(0, |found| found.bytes());
        row.response_bytes(full) + errors + details
    }

    pub(crate) fn errors(&self, row: &TaskRow) -> Vec<v1::TaskError> {
        let Some(found) = self.tables.errors.get(&row.seq) else {
            return Vec::new();
        };
        let errors = found.errors.iter().map(|error| v1::TaskError {
            failed_ms: error.failed_ms.0,
            message: failure::message(&error.text).into(),
            started_ms: error.start.as_ref().map_or(0, |it| it.started_ms.0),
            worker: error
                .start
                .as_ref()
                .map_or("", |it| it.worker.as_str())
                .into(),
        });
        let mut errors: Vec<_> = errors.collect();
        // The reason why a step has stopped is not the error of an attempt.
        let own = row.history().error.as_ref().filter(|_| !row.is_stopped());
        if let (Some(last), Some(text)) = (errors.last_mut(), own) {
            last.message = failure::message(text).into();
        }
        errors
    }

    /// Returns why the task is not running, and the earliest wall time at which that can change, if known.
    fn waits_for(&self, row: &TaskRow) -> (Wait, WallTime) {
        let meta = &self.tables.meta;
        match row.history().phase {
            Phase::Scheduled => (Wait::Time, row.not_before_ms),
            Phase::Retryable { due_ms } => (Wait::Retry, due_ms),
            Phase::Backoff { until_ms } => (Wait::Retry, meta.wall_time_at(until_ms)),
            Phase::Isolated { until_ms } => (Wait::Isolation, meta.wall_time_at(until_ms)),
            Phase::Pending => (Wait::Children, WallTime::NONE),
            Phase::Available
            | Phase::AvailableAgain { .. }
            | Phase::Requeued { .. }
            | Phase::AvailableOverdue => self.available_wait_reason(row),
            Phase::Running(_)
            | Phase::RunningFor(..)
            | Phase::RunningWithoutPayload(..)
            | Phase::Completed(_)
            | Phase::CompletedWithPayload(_)
            | Phase::Discarded { .. }
            | Phase::DiscardedWithPayload { .. }
            | Phase::Cancelled { .. }
            | Phase::Replaced { .. } => (Wait::Unspecified, WallTime::NONE),
        }
    }

    fn available_wait_reason(&self, row: &TaskRow) -> (Wait, WallTime) {
        if let Some(reason) = self.limit_reached(row.queue, self.group(row.seq)) {
            return reason;
        }
        let queue = &self.index.queues[row.queue];
        let first = queue.dispatch_order(&self.tables.tasks, u64::MAX).next();
        match first.is_some_and(|first| first.seq == row.seq) {
            true => (Wait::Worker, WallTime::NONE),
            false => (Wait::Turn, WallTime::NONE),
        }
    }
}
