//! Counts task starts against the rate limit of their group. A timer removes each start when it leaves the window, so
//! a throttled group is out of the rotation and costs a claim nothing, and an idle group has no row.

use std::sync::Arc;

use super::state::State;
use crate::model::{
    DelayTime, Direction, EffectiveSettings, Feature, GroupRow, GroupWindowRow, Part, QueueId,
    RateLimit, RecentStarts, SettingsRow, charge,
};

impl State {
    pub(crate) fn group_rate(&self, queue: QueueId, group: &Arc<str>) -> Option<RateLimit> {
        let own = self.group_row(queue, group).limits.0;
        self.index.queues[queue].settings.group_rate_with(own)
    }

    /// Changes the group's window, if it has a rate limit.
    pub(super) fn change_group_starts(
        &mut self,
        queue: QueueId,
        group: Arc<str>,
        change: impl Fn(&mut RecentStarts, RateLimit),
    ) {
        if let Some(rate) = self.group_rate(queue, &group) {
            let mut starts = self.group_starts(queue, &group);
            change(&mut starts, rate);
            self.set_group_window(GroupWindowRow {
                queue,
                group,
                starts,
            });
        }
    }

    pub(crate) fn expire_group_starts(&mut self) {
        let now_ms = self.now().delay_time_ms;
        for _ in 0..self.limits.tick_items_max {
            let due = self
                .index
                .group_windows
                .first()
                .filter(|(at, ..)| *at <= now_ms);
            let Some((_, queue, group)) = due.cloned() else {
                return;
            };
            self.change_group_starts(queue, group, |starts, rate| starts.expire(rate, now_ms));
            self.index.ready_queues.insert(queue);
        }
    }

    /// When the group may start a task again, if it is throttled now.
    pub(crate) fn group_throttled_until(
        &self,
        queue: QueueId,
        group: &Arc<str>,
    ) -> Option<DelayTime> {
        let rate = self.group_rate(queue, group)?;
        let starts = self.group_starts(queue, group);
        starts
            .next_end_ms(rate, DelayTime::NONE)
            .filter(|_| starts.count() >= rate.rate_limit)
    }

    /// Keeps the period of the groups that have a rate limit of their own, and the period of the queue's, before
    /// these settings change that. From feature level 10 on.
    pub(crate) fn pin_group_periods(&mut self, row: &SettingsRow) {
        let (queue, level) = (row.queue, self.feature_level());
        let period = |settings: &EffectiveSettings| settings.group_rate.map(|rate| rate.per_ms);
        let after = period(&EffectiveSettings::new(row, &self.limits, level));
        let before = period(&self.index.queues[queue].settings);
        let Some(period_ms) =
            before.filter(|_| before != after && level.has(Feature::PinnedGroupPeriods))
        else {
            return;
        };
        let inherits =
            |row: &&GroupRow| row.limits.0.rate_limit > 0 && row.limits.0.rate_period_ms == 0;
        for mut row in Vec::from_iter(
            self.tables
                .groups
                .of_queue(queue, "")
                .filter(inherits)
                .cloned(),
        ) {
            row.limits.0.rate_period_ms = period_ms;
            self.set_group(row);
        }
    }

    /// Forgets the starts of each group whose period the new settings change. This must precede that change.
    pub(super) fn clear_group_windows(&mut self, queue: QueueId, new: &EffectiveSettings) {
        let rows = self.tables.group_windows.of_queue(queue, "");
        for group in Vec::from_iter(rows.map(|row| row.group.clone())) {
            let rate = new.group_rate_with(self.group_row(queue, &group).limits.0);
            self.prepare_group_rate(queue, group, rate);
        }
    }

    /// Forgets the group's starts, unless the rate limit that it is about to get has the same period.
    pub(super) fn prepare_group_rate(
        &mut self,
        queue: QueueId,
        group: Arc<str>,
        new: Option<RateLimit>,
    ) {
        if self.group_rate(queue, &group).map(|rate| rate.per_ms) != new.map(|rate| rate.per_ms) {
            let starts = RecentStarts::default();
            self.set_group_window(GroupWindowRow {
                queue,
                group,
                starts,
            });
        }
    }

    /// An empty window is not stored.
    pub(super) fn set_group_window(&mut self, row: GroupWindowRow) {
        let (index, count) = (&mut self.index.queues[row.queue], row.starts.count());
        index
            .groups
            .set_starts(&row.group, count, index.settings.group_settings());
        let key = (row.queue, row.group.clone());
        if let Some(before) = self.tables.group_windows.take(&key, &mut self.scratch) {
            self.track_group_window(Direction::Remove, &before);
        }
        if count > 0 {
            self.track_group_window(Direction::Add, &row);
            self.tables.group_windows.set(row, &mut self.scratch);
        }
    }

    fn track_group_window(&mut self, direction: Direction, row: &GroupWindowRow) {
        let rate = self.group_rate(row.queue, &row.group);
        if let Some(at) = rate.and_then(|rate| row.starts.next_end_ms(rate, DelayTime::NONE)) {
            direction.entry(
                &mut self.index.group_windows,
                (at, row.queue, row.group.clone()),
            );
        }
        self.index.charge(
            direction,
            row.queue,
            Part::GroupWindows,
            charge::group_window(row),
        );
    }

    fn group_starts(&self, queue: QueueId, group: &Arc<str>) -> RecentStarts {
        let row = self.tables.group_windows.get(&(queue, group.clone()));
        row.map(|row| row.starts.clone()).unwrap_or_default()
    }
}
