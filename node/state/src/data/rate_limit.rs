//! Counts task starts against the rate limit of their queue.

use std::sync::Arc;

use super::state::State;
use crate::model::{
    DelayTime, EffectiveSettings, Feature, QueueId, RateLimit, RecentStarts, Seq, SettingsRow,
};

impl State {
    pub(crate) fn starts_left(&self, queue: QueueId) -> u64 {
        let Some(rate) = self.index.queues[queue].settings.rate else {
            return u64::MAX;
        };
        let row = self.tables.settings.get(&queue);
        row.map_or(rate.rate_limit, |row| {
            row.starts.left(rate, self.tables.meta.delay_time_ms)
        })
    }

    /// Converts a queue's rate limit window to new settings.
    pub(crate) fn convert_starts(&self, before: &SettingsRow, row: &SettingsRow) -> RecentStarts {
        let level = self.feature_level();
        let rate = |row: &SettingsRow| EffectiveSettings::new(row, &self.limits, level).rate;
        match (rate(before), rate(row)) {
            (_, None) => RecentStarts::default(),
            (Some(before_rate), Some(rate)) if level.has(Feature::ConvertRateWindows) => {
                let now_ms = self.tables.meta.delay_time_ms;
                before.starts.convert(before_rate, rate, now_ms)
            }
            _ => before.starts.clone(),
        }
    }

    pub(crate) fn count_start(&mut self, queue: QueueId, seq: Seq) {
        let now_ms = self.tables.meta.delay_time_ms;
        self.change_starts(queue, seq, |starts, rate| starts.add(rate, now_ms));
    }

    /// Takes back the start of the task's latest attempt.
    pub(crate) fn refund_start(&mut self, queue: QueueId, seq: Seq) {
        let (now, row) = (self.now(), self.tables.tasks.get(seq));
        let Some(start) = row.and_then(|row| row.history().start.as_ref()) else {
            return;
        };
        let ago_ms = now.wall_time_ms.since(start.started_ms);
        let started_ms = DelayTime(now.delay_time_ms.0.saturating_sub(ago_ms));
        self.change_starts(queue, seq, |starts, rate| {
            starts.refund(rate, started_ms, now.delay_time_ms)
        });
        self.index.ready_queues.insert(queue);
    }

    /// Changes the windows of a task's queue and group.
    fn change_starts(
        &mut self,
        queue: QueueId,
        seq: Seq,
        change: impl Fn(&mut RecentStarts, RateLimit),
    ) {
        if let Some(rate) = self.index.queues[queue].settings.rate
            && let Some(row) = self.tables.settings.get_mut(&queue)
        {
            change(&mut Arc::make_mut(row).starts, rate);
            self.index_rate_limit(queue);
        }
        if let Some(group) = self.group(seq).cloned() {
            self.change_group_starts(queue, group, change);
        }
    }

    /// When the queue may start a task again, if it is rate limited now.
    pub(crate) fn rate_limited_until(&self, queue: QueueId) -> Option<DelayTime> {
        let rate = self.index.queues[queue].settings.rate?;
        let row = self.tables.settings.get(&queue)?;
        let now_ms = self.tables.meta.delay_time_ms;
        match row.starts.left(rate, now_ms) {
            0 => row.starts.next_end_ms(rate, now_ms),
            _ => None,
        }
    }

    pub(crate) fn index_rate_limit(&mut self, queue: QueueId) {
        let rate_limited_until = self.rate_limited_until(queue);
        self.index.set_rate_limited_until(queue, rate_limited_until);
    }

    /// Wakes the claims on queues whose rate limit has lifted.
    pub(crate) fn reopen_rate_limited(&mut self) {
        let now = self.tables.meta.delay_time_ms;
        while let Some((at, queue)) = self.index.rate_limited.first().copied()
            && at <= now
        {
            self.index_rate_limit(queue);
            self.index.ready_queues.insert(queue);
        }
    }
}
