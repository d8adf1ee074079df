//! Deduplication: a queue has at most one waiting task per unique key. Only creates enforce this. A failed task may
//! wait alongside another with the same key, because otherwise its retries would block the other.

use std::collections::HashSet;
use std::sync::Arc;

use super::State;
use crate::index::KeyHolder;
use crate::model::{
    Direction, Feature, QueueId, Seq, TaskId, TaskRow, TaskState, UniqueKey, WallTime, When,
};

/// What the other parts of an atomic command do, as seen by one of its creates.
#[derive(Default)]
pub struct OtherEffects<'a> {
    /// Tasks whose leases the transaction uses. They count as running even if the lease has expired, because a replaced
    /// task loses its payload and could not continue.
    pub held: HashSet<&'a TaskId>,
    /// Tasks that the transaction finishes, which frees their unique keys.
    pub finished: HashSet<&'a TaskId>,
    /// Tasks that earlier effects create.
    pub created: HashSet<&'a TaskId>,
    /// How many tasks the command may create in all.
    pub creates: usize,
}

impl State {
    /// Whether the task was created with the same unique key, or likewise without one. Always true up to feature level
    /// 4.
    pub(crate) fn has_key(&self, row: &TaskRow, unique: Option<&UniqueKey>) -> bool {
        let found = row.extras().unique_key.as_deref();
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
        let is_cleanup = row.step().is_some_and(|step| step.when == When::Cleanup);
        Some((row, unique.replace && !is_running && !is_cleanup))
    }

    /// Follows a change of the wall clock, in either direction.
    pub(crate) fn index_expired_keys(&mut self, before: WallTime) {
        if self.index.keys.is_empty() {
            return;
        }
        let now = self.now().wall_time_ms;
        let passed = (before.min(now), Seq::MIN)..(before.max(now), Seq::MIN);
        let rows = self
            .index
            .expirations
            .range(passed)
            .filter_map(|(_, seq)| self.tables.tasks.get(*seq));
        for row in Vec::from_iter(rows.filter(|row| row.extras().unique_key.is_some())) {
            self.index.track_key(Direction::Remove, row, now);
            self.index.track_key(Direction::Add, row, now);
        }
    }
}
