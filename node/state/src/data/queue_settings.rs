//! Stores queue settings, and evaluates pause and concurrency limits.

use std::sync::Arc;

use super::state::State;
use crate::model::{
    Direction, EffectiveGroupSettings, EffectiveSettings, Part, QueueId, Seq, SettingsRow, TaskRow,
    TaskState, charge,
};

impl State {
    /// A row with only default values is not stored.
    pub(crate) fn set_settings(&mut self, row: SettingsRow) {
        let queue = row.queue;
        let settings = EffectiveSettings::new(&row, &self.limits, self.feature_level());
        let period = |settings: &EffectiveSettings| settings.group_rate.map(|rate| rate.per_ms);
        if period(&settings) != period(&self.index.queues[queue].settings) {
            self.clear_group_windows(queue, &settings);
        }
        let is_default = SettingsRow {
            queue,
            ..SettingsRow::default()
        } == row;
        let before = match is_default {
            true => self.tables.settings.remove(&queue),
            false => {
                self.index.charge(
                    Direction::Add,
                    queue,
                    Part::Definitions,
                    charge::settings(&row),
                );
                self.tables.settings.insert(queue, Arc::new(row))
            }
        };
        let before = before.map_or(0, |row| charge::settings(&row));
        self.index
            .charge(Direction::Remove, queue, Part::Definitions, before);
        self.index.set_settings(queue, Arc::new(settings));
        self.update_overfull(queue);
        self.index_rate_limit(queue);
        self.remove_queue_if_empty(queue);
    }

    pub(crate) fn settings_of(&self, seq: Seq) -> Arc<EffectiveSettings> {
        let row = self.tables.tasks.get(seq);
        let queue = row.and_then(|row| self.index.queues.get(row.queue.0 as usize));
        queue
            .map_or(&self.index.default_settings, |queue| &queue.settings)
            .clone()
    }

    /// How many more tasks the queue's pause, concurrency limit and rate limit allow to start now.
    pub(crate) fn start_capacity(&self, queue: QueueId) -> u64 {
        let index = &self.index.queues[queue];
        if index.settings.paused || self.is_draining(index.namespace) {
            return 0;
        }
        let running = index.counts[TaskState::Running as usize];
        let by_number = index.settings.max_concurrency.saturating_sub(running);
        by_number.min(self.starts_left(queue))
    }

    /// Whether the concurrency limits of the task's queue and group allow it to run.
    pub(crate) fn has_free_slot(&self, row: &TaskRow) -> bool {
        let (in_queue, in_group) = self.free_slots(row);
        in_queue > 0 && in_group > 0
    }

    /// The free concurrency slots of the task's queue and of its group.
    pub(crate) fn free_slots(&self, row: &TaskRow) -> (u64, u64) {
        let queue = &self.index.queues[row.queue];
        let group = row.group().and_then(|group| queue.groups.get(group));
        let in_queue = queue.counts[TaskState::Running as usize];
        let settings = &queue.settings;
        let group_max = settings
            .max_group_concurrency
            .min(settings.max_fifo_concurrency);
        let limits = EffectiveGroupSettings {
            max_concurrency: group_max,
            ..settings.group_settings()
        };
        let leases = self.lease_capacity(queue.namespace);
        (
            settings
                .max_concurrency
                .saturating_sub(in_queue)
                .min(leases),
            group.map_or(group_max, |group| group.free_slots(limits)),
        )
    }
}
