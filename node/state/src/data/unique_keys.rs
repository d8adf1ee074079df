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
        let is_held = |row: &TaskRow| other_effects.held.contains(&row.id);
        let holders = |is_running| {
            let entry = |seq| (queue, key.clone(), is_running, seq);
            let entries = self.index.keys.range(entry(Seq::MIN)..=entry(Seq::MAX));
            let rows = entries.filter_map(|(.., seq)| Some(&**self.tables.tasks.get(*seq)?));
            rows.filter(|row| {
                let is_expired =
                    self.feature_level().has(Feature::EagerExpiration) && self.is_expired(row);
                !is_expired && !other_effects.finished.contains(&row.id)
            })
        };
        let waiting = holders(false).find(|row| unique.running || !is_held(row));
        let running = unique.running.then(|| holders(true).next()).flatten();
        let row = waiting.into_iter().chain(running).min_by_key(|it| it.seq)?;
        let is_running = is_held(row) || row.state() == TaskState::Running;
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
        let Some(key) = self.tables.keys.get(&seq) else {
            return;
        };
        let Some(row) = self.tables.tasks.get(seq) else {
            return;
        };
        let entry = |is_running| (row.queue, key.key.clone(), is_running, seq);
        self.index.keys.remove(&entry(false));
        self.index.keys.remove(&entry(true));
        if row.finished_ms().is_none() {
            let is_running = row.state() == TaskState::Running;
            self.index.keys.insert(entry(is_running));
        }
    }

    /// Cleans up after a task that was just deleted.
    pub(crate) fn delete_key(&mut self, task: &TaskRow) {
        if let Some(row) = self.tables.keys.take(&task.seq, &mut self.scratch) {
            let is_running = task.state() == TaskState::Running;
            let entry = (task.queue, row.key.clone(), is_running, task.seq);
            self.index.keys.remove(&entry);
        }
    }
}
