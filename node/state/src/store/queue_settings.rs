//! Stores queue settings, and evaluates pause and concurrency limits.

use std::sync::Arc;

use super::state::State;
use crate::model::{QueueId, QueueSettings, Seq, SettingsRow, TaskRow, TaskState};

impl State {
    /// Gives a queue its rules. A row that says nothing is not kept.
    pub(crate) fn set_settings(&mut self, row: SettingsRow) {
        let queue = row.queue;
        let rules = QueueSettings::new(&row, &self.bounds, self.feature_level());
        let is_default = SettingsRow {
            queue,
            ..SettingsRow::default()
        } == row;
        match is_default {
            true => self.tables.rules.remove(&queue),
            false => self.tables.rules.insert(queue, Arc::new(row)),
        };
        self.index.set_settings(queue, Arc::new(rules));
        self.update_overfull(queue);
        self.index_rate_limit(queue);
        self.remove_queue_if_empty(queue);
    }

    /// The rules of the task's queue.
    pub(crate) fn settings_of(&self, seq: Seq) -> Arc<QueueSettings> {
        let row = self.tables.tasks.get(seq);
        let queue = row.and_then(|row| self.index.queues.get(row.queue.0 as usize));
        queue
            .map_or(&self.index.default_settings, |queue| &queue.rules)
            .clone()
    }

    /// How many more tasks the rules let a queue start now, whatever waits.
    pub(crate) fn may_start(&self, queue: QueueId) -> u64 {
        let index = &self.index.queues[queue];
        if index.rules.paused {
            return 0;
        }
        let running = index.counts[TaskState::Running as usize];
        let by_number = index.rules.running_max.saturating_sub(running);
        by_number.min(self.starts_left(queue))
    }

    /// Whether fewer tasks run than the limits of the queue and of the task's group allow.
    pub(crate) fn has_free_slot(&self, row: &TaskRow) -> bool {
        let (in_queue, in_group) = self.free_slots(row);
        in_queue > 0 && in_group > 0
    }

    /// How many more tasks may run in the queue of the task, and in its group.
    pub(crate) fn free_slots(&self, row: &TaskRow) -> (u64, u64) {
        let queue = &self.index.queues[row.queue];
        let group = self.group(row.seq);
        let group = group.and_then(|group| queue.groups.get(group));
        let in_queue = queue.counts[TaskState::Running as usize];
        let in_group = group.map_or(0, |group| group.running);
        let rules = &queue.rules;
        let group_max = rules.group_running_max.min(rules.fifo_running_max);
        (
            rules.running_max.saturating_sub(in_queue),
            group_max.saturating_sub(in_group),
        )
    }
}
