//! Converts task rows into the messages that callers see.

use bytes::Bytes;
use taskstore_proto::v1::{self, Cause, Wait};

use crate::data::State;
use crate::model::{
    CancelCause, Carried, Delay, Link, Phase, Progress, Seq, Stage, Step, TaskRow, TaskState,
    TaskView, WallTime, When, errors_bytes, failure,
};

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
            attempts: u32::from(history.failures) + u32::from(has_last),
            lease_expirations: history.lease_expirations.into(),
            created_ms: row.created_ms.0,
            finished_ms: row.finished_ms().unwrap_or_default().0,
            lease_token: history.token,
            result: match &history.phase {
                Phase::Completed(done) if with_result => Bytes::copy_from_slice(&done.result),
                _ => Bytes::new(),
            },
            error: failure::message(history.error.as_deref().unwrap_or_default()).into(),
            cause: match row.cancel_cause() {
                Some(CancelCause::User) => Cause::Cancelled,
                Some(CancelCause::Replaced) => Cause::Replaced,
                Some(CancelCause::FailedStep(_)) => Cause::FailedStep,
                None => history
                    .error
                    .as_deref()
                    .map_or(Cause::Unspecified, failure::cause),
            }
            .into(),
            group: row
                .group()
                .map_or_else(String::new, |group| group.to_string()),
            payload_bytes: row.payload_bytes.into(),
            revision: row.revision,
            errors: self.errors(row),
            ..v1::Task::default()
        };
        let (waits_for, until_ms) = self.waits_for(row);
        (task.waits_for, task.waits_until_ms) = (waits_for.into(), until_ms.0);
        task.namespace_full = waits_for == Wait::QueueLimit && self.start_capacity(row.queue) > 0;
        if let Some(running) = history.phase.running() {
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
        let carried = row
            .details()
            .map_or_else(Carried::default, |found| found.view(&mut task));
        match row.extras().link.as_deref() {
            None => task.step = task.needs_success,
            Some(Link::Step(step)) => self.view_step(row, step, &mut task),
            Some(Link::Legacy(link)) => self.view_legacy_link(row, link, &mut task),
        }
        let unhandled_ms = u64::from(history.unhandled().waited_s) * 1_000;
        let is_claimed = row.state() == TaskState::Running;
        if is_claimed || unhandled_ms > 0 {
            task.unhandled_ms = Some(unhandled_ms);
        }
        TaskView {
            seq: seq.0,
            task,
            carried,
        }
    }

    fn view_step(&self, row: &TaskRow, step: &Step, task: &mut v1::Task) {
        let (counts, has_ended) = (
            self.index.workflows.counts(row.join()),
            row.finished_ms().is_some(),
        );
        (task.parent, task.waits_with) = (self.id_of(step.parent), self.id_of(step.waits_with));
        (task.children, task.children_failed) = (counts.unended, counts.failed);
        (task.step, task.cleanup, task.always) =
            (true, step.when == When::Cleanup, step.when == When::Always);
        task.needs_success = step.when == When::Success && self.has_children(row.join());
        task.cancelling = step.cancel_cause().is_some() && !has_ended;
        task.step_final = step.stage != Stage::Open && row.state() != TaskState::Completed;
        if let Some(CancelCause::FailedStep(first)) = row.cancel_cause() {
            // That step may have completed late, while another child still stops this one.
            let failed = match (
                self.row(first).map(TaskRow::progress),
                self.progress_of_children(row),
            ) {
                (Some(Progress::Succeeded), Progress::Failed(other)) => other,
                _ => first,
            };
            task.failed_step = self.id_of(Some(failed));
            task.error = failure::message(&[failure::STOPPED, &task.failed_step].concat()).into();
        }
    }

    /// Empty if there is no such task.
    pub(crate) fn id_of(&self, seq: Option<Seq>) -> String {
        seq.and_then(|seq| self.row(seq))
            .map_or_else(String::new, |row| row.id.to_text())
    }

    /// An upper bound on the task's size in a response. Only a `full` response includes the payload and result.
    pub(crate) fn response_bytes(&self, row: &TaskRow, full: bool) -> u64 {
        let errors = row.extras().errors.as_deref().map_or(0, |errors| {
            errors_bytes(errors)
                + row
                    .history()
                    .error
                    .as_ref()
                    .map_or(0, |text| text.len() as u64)
        });
        row.response_bytes(full) + errors + row.details().map_or(0, |found| found.bytes())
    }

    pub(crate) fn errors(&self, row: &TaskRow) -> Vec<v1::TaskError> {
        let errors = row.errors().iter().map(|error| v1::TaskError {
            cause: failure::cause(&error.text).into(),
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
            (last.message, last.cause) =
                (failure::message(text).into(), failure::cause(text).into());
        }
        errors
    }

    /// Returns why the task is not running, and the earliest wall time at which that can change, if known.
    fn waits_for(&self, row: &TaskRow) -> (Wait, WallTime) {
        let meta = &self.tables.meta;
        match row.history().phase {
            Phase::Scheduled => (Wait::Time, row.not_before_ms),
            Phase::Retryable(Delay::WallClock(due_ms)) => (Wait::Retry, due_ms),
            Phase::Retryable(Delay::Backoff(until_ms)) => {
                (Wait::Retry, meta.wall_time_at(until_ms))
            }
            Phase::Retryable(Delay::Isolation(until_ms)) => {
                (Wait::Isolation, meta.wall_time_at(until_ms))
            }
            Phase::Pending => (Wait::Children, WallTime::NONE),
            Phase::Available(_) => self.available_wait_reason(row),
            Phase::Running(_)
            | Phase::Completed(_)
            | Phase::Discarded { .. }
            | Phase::Cancelled { .. } => (Wait::Unspecified, WallTime::NONE),
        }
    }

    fn available_wait_reason(&self, row: &TaskRow) -> (Wait, WallTime) {
        if let Some(reason) = self.limit_reached(row.queue, row.group()) {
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
