//! Deduplication: a queue has at most one waiting task per unique key. Only creates enforce this. A failed task may
//! wait alongside another with the same key, because otherwise its retries would block the other.

use std::sync::Arc;

use super::{OtherEffects, State};
use crate::index::KeyHolder;
use crate::model::{
    Feature, QueueId, Seq, TaskRow, TaskState, UniqueKey, UniqueKeyRow, WallTime, charge,
};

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
        let holders = |holder| {
            let entry = |seq| (queue, key.clone(), holder, seq);
            let entries = self.index.keys.range(entry(Seq::MIN)..=entry(Seq::MAX));
            let rows = entries.filter_map(|(.., seq)| Some(&**self.tables.tasks.get(*seq)?));
            rows.filter(|row| !other_effects.finished.contains(&row.id))
        };
        let first_idle = |holder| holders(holder).find(|row| unique.running || !is_held(row));
        let expired_hold = !self.feature_level().has(Feature::EagerExpiration);
        let firsts = [
            first_idle(KeyHolder::Waiting),
            expired_hold
                .then(|| first_idle(KeyHolder::Expired))
                .flatten(),
            (unique.running.then(|| holders(KeyHolder::Running).next())).flatten(),
        ];
        let row = firsts.into_iter().flatten().min_by_key(|it| it.seq)?;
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
        let holder = match row.state() {
            _ if row.finished_ms().is_some() => None,
            TaskState::Running => Some(KeyHolder::Running),
            _ if self.is_expired(row) => Some(KeyHolder::Expired),
            _ => Some(KeyHolder::Waiting),
        };
        let (queue, key) = (row.queue, key.key.clone());
        self.unindex_key(queue, &key, seq);
        self.index
            .keys
            .extend(holder.map(|it| (queue, key, it, seq)));
    }

    /// Follows a change of the wall clock, in either direction.
    pub(crate) fn index_expired_keys(&mut self, before: WallTime) {
        if self.index.keys.is_empty() {
            return;
        }
        let now = self.now().wall_time_ms;
        let passed = (before.min(now), Seq::MIN)..(before.max(now), Seq::MIN);
        let seqs = self.index.expirations.range(passed).map(|(_, seq)| *seq);
        for seq in Vec::from_iter(seqs.filter(|seq| self.tables.keys.contains_key(seq))) {
            self.index_key(seq);
        }
    }

    /// Cleans up after a task that was just deleted.
    pub(crate) fn delete_key(&mut self, task: &TaskRow) {
        if let Some(row) = self.tables.keys.take(&task.seq, &mut self.scratch) {
            self.unindex_key(task.queue, &row.key, task.seq);
        }
    }

    fn unindex_key(&mut self, queue: QueueId, key: &Arc<str>, seq: Seq) {
        let mut holders = [KeyHolder::Waiting, KeyHolder::Running, KeyHolder::Expired].into_iter();
        holders.any(|it| self.index.keys.remove(&(queue, key.clone(), it, seq)));
    }
}
