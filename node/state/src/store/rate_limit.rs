//! Counts task starts against the rate limit of their queue.

use std::sync::Arc;

use super::state::State;
use crate::model::{DelayTime, QueueId, QueueSettings, RecentStarts, SettingsRow};

impl State {
    pub(crate) fn starts_left(&self, queue: QueueId) -> u64 {
        let Some(rate) = self.index.queues[queue].rules.rate else {
            return u64::MAX;
        };
        let row = self.tables.rules.get(&queue);
        row.map_or(rate.starts_max, |row| {
            row.starts.left(rate, self.tables.meta.delay_time_ms)
        })
    }

    /// Returns the starts that count in a queue once it has other rules.
    pub(crate) fn starts_under(&self, before: &SettingsRow, row: &SettingsRow) -> RecentStarts {
        let level = self.feature_level();
        let rate = |row: &SettingsRow| QueueSettings::new(row, &self.bounds, level).rate;
        match (rate(before), rate(row)) {
            (_, None) => RecentStarts::default(),
            (Some(before_rate), Some(rate)) if self.feature_level() >= 4 => {
                let now_ms = self.tables.meta.delay_time_ms;
                before.starts.under(before_rate, rate, now_ms)
            }
            _ => before.starts.clone(),
        }
    }

    pub(crate) fn count_start(&mut self, queue: QueueId) {
        let now_ms = self.tables.meta.delay_time_ms;
        if let Some(rate) = self.index.queues[queue].rules.rate
            && let Some(row) = self.tables.rules.get_mut(&queue)
        {
            Arc::make_mut(row).starts.add(rate, now_ms);
            self.index_rate_limit(queue);
        }
    }

    /// The delay time at which a queue that has started enough may start more.
    pub(crate) fn starts_again_at(&self, queue: QueueId) -> Option<DelayTime> {
        let rate = self.index.queues[queue].rules.rate?;
        let row = self.tables.rules.get(&queue)?;
        let now_ms = self.tables.meta.delay_time_ms;
        match row.starts.left(rate, now_ms) {
            0 => row.starts.next_end_ms(rate, now_ms),
            _ => None,
        }
    }

    /// Keeps in the index when the queue may start more.
    pub(crate) fn index_rate_limit(&mut self, queue: QueueId) {
        let starts_again_at = self.starts_again_at(queue);
        self.index.set_starts_again(queue, starts_again_at);
    }

    /// Wakes the claims that wait for queues which may start tasks again.
    pub(crate) fn reopen_rate_limited(&mut self) {
        let now = self.tables.meta.delay_time_ms;
        while let Some((at, queue)) = self.index.starts_again.first().copied()
            && at <= now
        {
            self.index_rate_limit(queue);
            self.index.ready_queues.insert(queue);
        }
    }
}
