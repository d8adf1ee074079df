//! The only ways in which the row of a task comes, changes and goes: tables, index and hash move together.

use std::sync::Arc;

use super::index::Way;
use super::queue::Totals;
use super::row::TaskRow;
use crate::command::TaskState;
use crate::numbers::{QueueId, Seq};
use crate::{PayloadEffect, State};

impl State {
    pub(crate) fn insert(&mut self, mut row: TaskRow) {
        let hash = row.rehash(&mut self.scratch);
        self.tables.tasks_hash = self.tables.tasks_hash.wrapping_add(hash);
        self.index.add(&row);
        self.tables.tasks.insert(row);
    }

    /// Changes a task, and returns what `change` returns. A payload that is not needed any more is dropped.
    pub(crate) fn update<T>(
        &mut self,
        seq: Seq,
        change: impl FnOnce(&mut TaskRow) -> T,
    ) -> Option<T> {
        let revision = self.revision();
        let shared = self.tables.tasks.get_mut(seq)?;
        let tie = self.tables.ties.get(&seq).cloned();
        let group = tie.as_ref().and_then(|tie| tie.group.as_ref());
        let row = Arc::make_mut(shared);
        self.index.place(Way::Out, row, group);
        let before = u128::from_le_bytes(row.hash);
        let (was_finished, stood) = (row.finished_ms().is_some(), row.state());
        let had_payload = row.payload().is_some();
        let could_expire = row.can_expire();
        let changed = change(row);
        row.revision = revision;
        let hash = row.rehash(&mut self.scratch);
        self.index.place(Way::In, row, group);
        let (queue, stands) = (row.queue, row.state());
        let is_finished = row.finished_ms().is_some();
        let can_expire = row.can_expire();
        if had_payload && row.payload().is_none() {
            self.effects.push(PayloadEffect::Drop { seq: seq.0 });
        }
        if is_finished {
            self.finished_now.push(seq.0);
        }
        self.tables.tasks_hash = self
            .tables
            .tasks_hash
            .wrapping_sub(before)
            .wrapping_add(hash);
        match stands {
            TaskState::Completed if stood != stands => {
                self.totals(queue, |totals| totals.completed += 1);
            }
            TaskState::Discarded if stood != stands => {
                self.totals(queue, |totals| totals.discarded += 1);
            }
            _ => {}
        }
        if was_finished != is_finished {
            self.index_key(seq);
        }
        if could_expire != can_expire {
            self.index_expiration(seq);
        }
        if tie.is_some() {
            if stands == TaskState::Completed && stood == TaskState::Discarded {
                self.forgive_child(seq);
            }
            self.note_tie(seq, is_finished.then_some(stands));
            self.note_result(seq);
        }
        if was_finished != is_finished && self.tables.parents.contains_key(&seq) {
            self.note_results_of(seq);
        }
        self.note_overfull(queue);
        Some(changed)
    }

    pub(super) fn delete(&mut self, seq: Seq) {
        let Some(row) = self.tables.tasks.remove(seq) else {
            return;
        };
        if row.payload().is_some() {
            self.effects.push(PayloadEffect::Drop { seq: seq.0 });
        }
        let hash = u128::from_le_bytes(row.hash);
        self.tables.tasks_hash = self.tables.tasks_hash.wrapping_sub(hash);
        self.index.remove(&row, self.group(seq).cloned().as_ref());
        self.delete_key(&row);
        self.delete_tie(&row);
        self.tables.errors.take(&seq, &mut self.scratch);
        self.index_expiration(seq);
        self.tables.details.take(&seq, &mut self.scratch);
        self.note_overfull(row.queue);
        self.forget_empty_queue(row.queue);
        // A request that waits for the end of the task learns that the task is gone.
        self.finished_now.push(seq.0);
    }

    pub(crate) fn note_overfull(&mut self, queue: QueueId) {
        if self.index.queues[queue].finished.len() as u64 > self.bounds.finished_rows_max {
            self.overfull.insert(queue);
        } else if !self.overfull.is_empty() {
            self.overfull.remove(&queue);
        }
    }

    pub(super) fn totals(&mut self, queue: QueueId, count: impl FnOnce(&mut Totals)) {
        if let Some(row) = self.tables.queues.get_mut(&queue) {
            count(&mut Arc::make_mut(row).totals);
        }
    }
}
