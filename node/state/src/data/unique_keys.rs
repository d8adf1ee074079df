//! Deduplication: a queue has at most one waiting task per unique key. Only creates enforce this. A failed task may
//! wait alongside another with the same key, because otherwise its retries would block the other.

use std::sync::Arc;

use super::{OtherEffects, State};
use crate::model::{Feature, QueueId, Seq, TaskRow, TaskState, UniqueKey, UniqueKeyRow, charge};

impl State {
    /// Whether the task was created with the same unique key, or likewise without one. Always true up to feature level
    /// 4.
    pub(crate) fn has_key(&self, row: &TaskRow, unique: Option<&UniqueKey>) -> bool {
        let found = self.tables.keys.get(&row.seq).map(|row| &*row.key);
        !self.feature_level().has(Feature::ResendComparesKey)
            || found == unique.map(|unique| &*unique.key)
    }

    /// The task that holds this key, and whether the new task replaces it.
    pub(crate) fn unique_key_holder(
        &self,
        queue: QueueId,
        unique: &UniqueKey,
        other_effects: &OtherEffects<'_>,
    ) -> Option<(&TaskRow, bool)> {
        let key: Arc<str> = unique.key.as_str().into();
        let all = (queue, key.clone(), Seq::MIN)..=(queue, key, Seq::MAX);
        let seqs = self.index.keys.range(all).map(|(_, _, seq)| *seq);
        let rows = seqs.filter_map(|seq| Some(&**self.tables.tasks.get(seq)?));
        let rows = rows.filter(|row| !other_effects.finished.contains(&&row.id));
        let rows = rows.filter(|row| {
            !self.feature_level().has(Feature::EagerExpiration) || !self.is_expired(row)
        });
        let mut rows = rows.map(|row| {
            let is_held = other_effects.held.contains(&&row.id);
            (row, is_held || row.state() == TaskState::Running)
        });
        let (row, is_running) = rows.find(|(_, is_running)| unique.running || !is_running)?;
        Some((row, unique.replace && !is_running))
    }

    /// The task must exist.
    pub(crate) fn insert_key(&mut self, row: UniqueKeyRow) {
        let seq = row.seq;
        self.recharge(seq, 0, charge::unique_key(&row.key));
        self.tables.keys.set(row, &mut self.scratch);
        self.index_key(seq);
    }

    /// Keeps a task's key in the index while the task is unfinished.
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

    /// Cleans up after a task that was just deleted.
    pub(crate) fn delete_key(&mut self, task: &TaskRow) {
        if let Some(row) = self.tables.keys.take(&task.seq, &mut self.scratch) {
            let entry = (task.queue, row.key.clone(), task.seq);
            self.index.keys.remove(&entry);
        }
    }
}
