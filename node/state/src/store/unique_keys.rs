//! Unique tasks: of those with one key, a queue has at most one that waits. That is decided by creates alone. A task
//! that failed may wait beside another one of its key: otherwise the retries of one would hold up the other.

use std::sync::Arc;

use super::links::OtherEffects;
use super::state::State;
use crate::model::{QueueId, Seq, TaskRow, TaskState, UniqueKey, UniqueKeyRow};

impl State {
    /// Whether the task was created with this key, or without one. Up to feature level 4, any key will do.
    pub(crate) fn has_key(&self, row: &TaskRow, unique: Option<&UniqueKey>) -> bool {
        let found = self.tables.keys.get(&row.seq).map(|row| &*row.key);
        self.feature_level() < 5 || found == unique.map(|unique| &*unique.key)
    }

    /// The task that state_now in the direction of a new one with this key, and whether it gives direction.
    pub(crate) fn holder(
        &self,
        queue: QueueId,
        unique: &UniqueKey,
        together: &OtherEffects<'_>,
    ) -> Option<(&TaskRow, bool)> {
        let key: Arc<str> = unique.key.as_str().into();
        let all = (queue, key.clone(), Seq::MIN)..=(queue, key, Seq::MAX);
        let seqs = self.index.keys.range(all).map(|(_, _, seq)| *seq);
        let rows = seqs.filter_map(|seq| Some(&**self.tables.tasks.get(seq)?));
        let rows = rows.filter(|row| !together.finished.contains(&&row.id));
        let rows = rows.filter(|row| self.feature_level() < 6 || !self.is_expired(row));
        let mut rows = rows.map(|row| {
            let is_held = together.held.contains(&&row.id);
            (row, is_held || row.state() == TaskState::Running)
        });
        let (row, is_running) = rows.find(|(_, is_running)| unique.running || !is_running)?;
        Some((row, unique.replace && !is_running))
    }

    /// The task is there already.
    pub(crate) fn insert_key(&mut self, row: UniqueKeyRow) {
        let seq = row.seq;
        self.tables.keys.set(row, &mut self.scratch);
        self.index_key(seq);
    }

    /// Takes the key of a task into the index as long as the task is unfinished.
    pub(crate) fn index_key(&mut self, seq: Seq) {
        let (Some(key), Some(row)) = (self.tables.keys.get(&seq), self.tables.tasks.get(seq))
        else {
            return;
        };
        let entry = (row.queue, key.key.clone(), seq);
        match row.finished_ms() {
            None => self.index.keys.insert(entry),
            Some(_) => self.index.keys.remove(&entry),
        };
    }

    /// The task has just gone.
    pub(crate) fn delete_key(&mut self, task: &TaskRow) {
        if let Some(row) = self.tables.keys.take(&task.seq, &mut self.scratch) {
            let entry = (task.queue, row.key.clone(), task.seq);
            self.index.keys.remove(&entry);
        }
    }
}
