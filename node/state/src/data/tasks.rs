//! Inserts, updates and deletes tasks, keeping the tables, indexes and hash in step.

use std::sync::Arc;

use super::results::Reads;
use super::state::{PayloadEffect, State};
use crate::model::{Direction, Name, QueueId, Seq, TaskId, TaskRow, TaskState, Totals};

impl State {
    pub(crate) fn task(&self, namespace: &Name, id: &TaskId) -> Option<&TaskRow> {
        let namespace = self.index.namespace(namespace)?;
        self.index.task(&self.tables.tasks, namespace, id)
    }

    /// The total payload size of tasks that still have their payload.
    pub fn payload_bytes(&self) -> u64 {
        self.index.payload_bytes
    }

    /// The payload size that counts against the limit. Payloads of finished tasks are evicted instead.
    pub fn unfinished_payload_bytes(&self) -> u64 {
        self.index.payload_bytes - self.index.ended_payload_bytes
    }

    pub(crate) fn insert(&mut self, mut row: TaskRow) {
        if let Some(history) = &mut row.history {
            self.worker_names.share(&mut history.start);
        }
        let hash = row.rehash(&mut self.scratch);
        self.tables.tasks_hash = self.tables.tasks_hash.wrapping_add(hash);
        self.index.add(&row);
        self.tables.tasks.insert(row);
    }

    /// Applies `change` to a task, and drops its payload if that is no longer needed.
    pub(crate) fn update<T>(
        &mut self,
        seq: Seq,
        change: impl FnOnce(&mut TaskRow) -> T,
    ) -> Option<T> {
        let (revision, extra_bytes) = (self.revision(), self.extra_bytes(seq));
        let shared = self.tables.tasks.get_mut(seq)?;
        let links = self.tables.links.get(&seq).cloned();
        let group = links.as_ref().and_then(|links| links.group.as_ref());
        let row = Arc::make_mut(shared);
        self.index.track(Direction::Remove, row, group, extra_bytes);
        let before = u128::from_le_bytes(row.hash);
        let state_before = row.state();
        let had_payload = row.payload().is_some();
        let (could_expire, read_before, liveness_before) =
            (row.can_expire(), row.reads(), row.liveness());
        let changed = change(row);
        if !had_payload && row.payload().is_some() {
            row.end_without_payload(self.tables.meta.wall_time_ms);
        }
        row.revision = revision;
        let hash = row.rehash(&mut self.scratch);
        self.index.track(Direction::Add, row, group, extra_bytes);
        let (queue, task_state) = (row.queue, row.state());
        let is_finished = row.finished_ms().is_some();
        let (can_expire, reads, liveness) = (row.can_expire(), row.reads(), row.liveness());
        if had_payload && row.payload().is_none() {
            self.effects.push(PayloadEffect::Drop { seq: seq.0 });
        }
        if is_finished {
            self.newly_finished.push(seq.0);
        }
        let others = self.tables.tasks_hash.wrapping_sub(before);
        self.tables.tasks_hash = others.wrapping_add(hash);
        match task_state {
            TaskState::Completed if state_before != task_state => {
                self.totals(queue, |totals| totals.completed += 1);
            }
            TaskState::Discarded if state_before != task_state => {
                self.totals(queue, |totals| totals.discarded += 1);
            }
            _ => {}
        }
        if state_before != task_state {
            self.index_key(seq);
        }
        if could_expire != can_expire {
            self.index_expiration(seq);
        }
        if liveness_before != liveness {
            self.index_membership(seq);
        }
        if read_before != reads {
            self.index_reader(seq);
        }
        if links.is_some() {
            if task_state == TaskState::Completed && state_before != task_state {
                self.index_child(seq);
                self.pass_children_on(seq);
                if state_before == TaskState::Discarded {
                    self.uncount_failed_child(seq);
                }
            }
            self.update_links(seq, is_finished.then_some(task_state));
        }
        if reads == Reads::No {
            self.retain_result(seq);
        }
        self.update_overfull(queue);
        Some(changed)
    }

    /// The task must have finished.
    pub(crate) fn drop_payload(&mut self, seq: Seq) {
        self.update(seq, |row| {
            let history = row.history_mut();
            history.phase = history.phase.without_payload();
        });
    }

    pub(crate) fn delete(&mut self, seq: Seq) {
        let is_needed = self.is_needed_result(seq);
        let Some(row) = self.tables.tasks.remove(seq) else {
            return;
        };
        if row.payload().is_some() {
            self.effects.push(PayloadEffect::Drop { seq: seq.0 });
        }
        let hash = u128::from_le_bytes(row.hash);
        self.tables.tasks_hash = self.tables.tasks_hash.wrapping_sub(hash);
        let (group, extra_bytes) = (self.group(seq).cloned(), self.extra_bytes(seq));
        self.index.remove(&row, group.as_ref(), extra_bytes);
        self.delete_key(&row);
        self.delete_membership(seq);
        self.delete_links(&row, is_needed);
        self.take_errors(row.queue, seq);
        self.index_expiration(seq);
        self.tables.details.take(&seq, &mut self.scratch);
        self.update_overfull(row.queue);
        self.remove_queue_if_empty(row.queue);
        // Wake requests that are waiting for the task to finish.
        self.newly_finished.push(seq.0);
    }

    pub(crate) fn update_overfull(&mut self, queue: QueueId) {
        if self.index.queues[queue].finished.len() as u64 > self.limits.finished_rows_max {
            self.overfull.insert(queue);
        } else if !self.overfull.is_empty() {
            self.overfull.remove(&queue);
        }
    }

    pub(crate) fn totals(&mut self, queue: QueueId, count: impl FnOnce(&mut Totals)) {
        if let Some(row) = self.tables.queues.get_mut(&queue) {
            count(&mut Arc::make_mut(row).totals);
        }
    }
}
