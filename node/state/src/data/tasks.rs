//! Inserts, updates and deletes tasks, keeping the tables, indexes and hash in step.

use std::sync::Arc;

use super::state::{PayloadEffect, State};
use crate::model::{Direction, Extras, Name, QueueId, Seq, TaskId, TaskRow, TaskState, Totals};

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

    pub(crate) fn row(&self, seq: Seq) -> Option<&TaskRow> {
        self.tables.tasks.get(seq).map(|row| &**row)
    }

    pub(crate) fn insert(&mut self, mut row: TaskRow) {
        if let Some(history) = &mut row.history {
            self.worker_names.share(&mut history.start);
        }
        self.index
            .track_with_id(Direction::Add, &row, self.tables.meta.wall_time_ms);
        self.tables.tasks.insert(row, &mut self.scratch);
    }

    /// Changes a row, its hash and its index entries, and nothing else.
    fn change<T>(&mut self, seq: Seq, change: impl FnOnce(&mut TaskRow) -> T) -> Option<T> {
        let (index, now) = (&mut self.index, self.tables.meta.wall_time_ms);
        self.tables.tasks.change(seq, &mut self.scratch, |row| {
            index.track(Direction::Remove, row, now);
            let changed = change(row);
            index.track(Direction::Add, row, now);
            changed
        })
    }

    /// Changes what no other task depends on. The task keeps its revision.
    pub(crate) fn amend<T>(
        &mut self,
        seq: Seq,
        change: impl FnOnce(&mut TaskRow) -> T,
    ) -> Option<T> {
        let (changed, queue, is_legacy) = self.change(seq, |row| {
            (change(row), row.queue, row.legacy_link().is_some())
        })?;
        if is_legacy {
            self.index_retention(seq);
        }
        self.update_overfull(queue);
        Some(changed)
    }

    pub(crate) fn amend_extras<T>(
        &mut self,
        seq: Seq,
        change: impl FnOnce(&mut Extras) -> T,
    ) -> Option<T> {
        self.amend(seq, |row| row.change_extras(change))
    }

    /// Changes a task, drops its payload if that is no longer needed, and tells its group and its workflow.
    pub(crate) fn update<T>(
        &mut self,
        seq: Seq,
        change: impl FnOnce(&mut TaskRow) -> T,
    ) -> Option<T> {
        let (revision, now) = (self.revision(), self.now());
        let (changed, before, after, queue, related) = self.change(seq, |row| {
            let before = (row.state(), row.history().has_payload);
            let related = row
                .extras
                .is_some()
                .then(|| (row.progress(), row.legacy_facts()));
            let changed = change(row);
            row.reconcile_payload(now);
            row.revision = revision;
            (
                changed,
                before,
                (row.state(), row.history().has_payload),
                row.queue,
                related,
            )
        })?;
        let ((state_before, had_payload), (task_state, has_payload)) = (before, after);
        if had_payload && !has_payload {
            self.effects.push(PayloadEffect::Drop { seq: seq.0 });
        }
        if TaskState::FINISHED.contains(&task_state) {
            self.newly_finished.push(seq.0);
        }
        match task_state {
            _ if state_before == task_state => {}
            TaskState::Completed => self.totals(queue, |totals| totals.completed += 1),
            TaskState::Discarded => self.totals(queue, |totals| totals.discarded += 1),
            _ => {}
        }
        match related {
            None => {}
            Some((_, Some(facts))) => self.follow_legacy_change(seq, facts),
            Some((progress, None)) => {
                self.update_turn_of(seq);
                self.follow_step(seq, progress);
            }
        }
        self.update_overfull(queue);
        Some(changed)
    }

    pub(crate) fn drop_payload(&mut self, seq: Seq) {
        self.update(seq, |row| row.history_mut().has_payload = false);
    }

    /// A step may be deleted only from a closed workflow, or together with all other steps.
    pub(crate) fn delete(&mut self, seq: Seq) {
        let was_needed = self.is_needed_result(seq);
        let Some(row) = self.tables.tasks.remove(seq) else {
            return;
        };
        if row.payload().is_some() {
            self.effects.push(PayloadEffect::Drop { seq: seq.0 });
        }
        self.index
            .track_with_id(Direction::Remove, &row, self.tables.meta.wall_time_ms);
        match row.legacy_link() {
            Some(link) => self.follow_legacy_delete(&row, link, was_needed),
            None => self.update_turn(row.queue, row.group()),
        }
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
