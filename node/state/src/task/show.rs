//! Turns the rows of tasks and queues into the messages that callers get. No other place does.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use taskstore_api::v1::{self, Wait};

use super::carried::Carried;
use super::failure;
use super::row::{Phase, TaskRow};
use crate::State;
use crate::clocks::WallTime;
use crate::command::{Claimed, TaskState};
use crate::id::Name;
use crate::numbers::QueueId;

/// A task for a caller. Members send it to each other from feature level 5 on.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Shown {
    /// The key under which the service finds the payload.
    pub seq: u64,
    #[serde(with = "crate::encoded")]
    pub task: v1::Task,
    /// The fields that follow those of `task` in the encoded answer.
    pub carried: Carried,
}

impl State {
    /// Returns a task without its payload, which is no part of the state.
    pub(super) fn show(&self, row: &TaskRow, with_result: bool) -> Shown {
        let (namespace, queue) = self
            .queue_names(row.queue)
            .expect("a row's queue is made before it and stays");
        let (seq, past) = (row.seq, row.past());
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
            attempts: past.failures + u32::from(has_last),
            abandonments: past.abandonments,
            created_ms: row.created_ms.0,
            finished_ms: row.finished_ms().unwrap_or_default().0,
            lease_token: past.token,
            result: match &past.phase {
                Phase::Completed(done) if with_result => Bytes::copy_from_slice(&done.result),
                _ => Bytes::new(),
            },
            error: failure::shown(past.error.as_deref().unwrap_or_default()),
            payload_bytes: row.payload_bytes.into(),
            revision: row.revision,
            errors: self.errors(row),
            ..v1::Task::default()
        };
        // Below feature level 3 members cannot pass these on, and every member has to give the same answer.
        if self.feature_level() >= 3 {
            let (waits_for, until_ms) = self.waits_for(row);
            (task.waits_for, task.waits_until_ms) = (waits_for.into(), until_ms.0);
            if let Some((running, _)) = past.phase.running() {
                task.worker = running.holder.worker.to_string();
            }
        }
        if let Some(tie) = self.tables.ties.get(&seq) {
            let parent = tie.parent.and_then(|parent| self.tables.tasks.get(parent));
            task.parent = parent.map_or_else(String::new, |parent| parent.id.to_string());
            task.group = tie.group.as_deref().unwrap_or_default().to_owned();
        }
        if let Some(parent) = self.tables.parents.get(&seq) {
            (task.children, task.children_failed) = (parent.children, parent.failed);
        }
        let details = self.details(seq);
        let carried = details.map_or_else(Carried::default, |found| found.show(&mut task));
        Shown {
            seq: seq.0,
            task,
            carried,
        }
    }

    /// Returns a task that a claim has got, unless a later command has ended its lease.
    pub fn show_claimed(&self, claimed: &Claimed) -> Option<Claimed<Shown>> {
        let row = self.tables.tasks.get(claimed.task.seq)?;
        let is_held = row.state() == TaskState::Running && row.past().token == claimed.token.0;
        is_held.then(|| claimed.clone().with(|_| self.show(row, false)))
    }

    /// Returns why no worker has the task, and the wall time until which that lasts at least, if it is known.
    fn waits_for(&self, row: &TaskRow) -> (Wait, WallTime) {
        let meta = &self.tables.meta;
        match row.past().phase {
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
        let first = queue.picks(&self.tables.tasks, u64::MAX).next();
        match first.is_some_and(|first| first.seq == row.seq) {
            true => (Wait::Worker, WallTime::NONE),
            false => (Wait::Turn, WallTime::NONE),
        }
    }

    /// Returns a queue with its rules. One that never had tasks or rules is empty. `now_ms` turns the oldest available
    /// task into an age.
    pub fn queue(&self, namespace: &Name, queue: &Name, now_ms: u64) -> v1::Queue {
        let id = self.queue_id(namespace, queue);
        let rules = id.and_then(|id| self.tables.rules.get(&id));
        let stats = id.and_then(|id| self.stats(id, now_ms));
        v1::Queue {
            namespace: namespace.to_string(),
            queue: queue.to_string(),
            paused: rules.is_some_and(|row| row.paused),
            rules: Some(rules.map_or_else(v1::QueueRules::default, |row| row.rules.0)),
            stats: Some(stats.unwrap_or_default()),
        }
    }

    /// Returns a queue as lists and metrics have it. The service adds its last minutes.
    pub fn listed_queue(&self, id: QueueId, now_ms: u64) -> Option<v1::ListedQueue> {
        let (namespace, queue) = self.queue_names(id)?;
        let row = self.tables.rules.get(&id);
        let settings = row.map_or_else(v1::QueueRules::default, |row| row.rules.0);
        Some(v1::ListedQueue {
            namespace: namespace.to_string(),
            queue: queue.to_string(),
            stats: self.stats(id, now_ms),
            recent: Vec::new(),
            paused: row.is_some_and(|row| row.paused),
            has_rules: settings != v1::QueueRules::default(),
            max_length: settings.max_length,
            max_bytes: settings.max_bytes,
        })
    }

    pub(crate) fn stats(&self, id: QueueId, now_ms: u64) -> Option<v1::QueueStatsResponse> {
        let totals = self.tables.queues.get(&id)?.totals;
        let queue = &self.index.queues[id];
        let count = |state: TaskState| queue.counts[state as usize];
        Some(v1::QueueStatsResponse {
            scheduled: count(TaskState::Scheduled),
            available: count(TaskState::Available),
            running: count(TaskState::Running),
            retryable: count(TaskState::Retryable),
            completed: count(TaskState::Completed),
            discarded: count(TaskState::Discarded),
            cancelled: count(TaskState::Cancelled),
            pending: count(TaskState::Pending),
            created_total: totals.created,
            completed_total: totals.completed,
            failed_total: totals.failed,
            abandoned_total: totals.abandoned,
            discarded_total: totals.discarded,
            payload_bytes: queue.payload_bytes,
            unfinished_bytes: queue.unfinished_bytes,
            oldest_available_ms: queue.oldest_available_ms(&self.tables.tasks, now_ms),
        })
    }
}
