//! Counts task starts against the rate limit of their group. A timer removes each start when it leaves the window, so
//! a throttled group is out of the rotation and costs a claim nothing, and an idle group has no row.

use std::sync::Arc;

use super::state::State;
use crate::model::{DelayTime, Direction, GroupWindowRow, Part, QueueId, RecentStarts, charge};

impl State {
    pub(crate) fn count_group_start(&mut self, queue: QueueId, group: &Arc<str>) {
        let Some(rate) = self.index.queues[queue].settings.group_rate else {
            return;
        };
        let mut starts = self.group_starts(queue, group);
        starts.add(rate, self.now().delay_time_ms);
        let group = group.clone();
        self.set_group_window(GroupWindowRow {
            queue,
            group,
            starts,
        });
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
            let mut starts = self.group_starts(queue, &group);
            if let Some(rate) = self.index.queues[queue].settings.group_rate {
                starts.expire(rate, now_ms);
            }
            self.set_group_window(GroupWindowRow {
                queue,
                group,
                starts,
            });
            self.index.ready_queues.insert(queue);
        }
    }

    /// When the group may start a task again, if it is throttled now.
    pub(crate) fn group_throttled_until(
        &self,
        queue: QueueId,
        group: &Arc<str>,
    ) -> Option<DelayTime> {
        let rate = self.index.queues[queue].settings.group_rate?;
        let starts = self.group_starts(queue, group);
        starts
            .next_end_ms(rate, DelayTime::NONE)
            .filter(|_| starts.count() >= rate.starts_max)
    }

    /// Forgets the starts of all groups of a queue. This must precede a change of their period.
    pub(super) fn clear_group_windows(&mut self, queue: QueueId) {
        let rows = self
            .tables
            .group_windows
            .range((queue, Arc::<str>::default())..);
        let groups = rows
            .take_while(|((of, _), _)| *of == queue)
            .map(|((_, group), _)| group.clone());
        for group in Vec::from_iter(groups) {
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
        let rate = self.index.queues[row.queue].settings.group_rate;
        if let Some(at) = rate.and_then(|rate| row.starts.next_end_ms(rate, DelayTime::NONE)) {
            direction.entry(
                &mut self.index.group_windows,
                (at, row.queue, row.group.clone()),
            );
        }
        self.index
            .charge(direction, row.queue, Part::Tasks, charge::group_window(row));
    }

    fn group_starts(&self, queue: QueueId, group: &Arc<str>) -> RecentStarts {
        let row = self.tables.group_windows.get(&(queue, group.clone()));
        row.map(|row| row.starts.clone()).unwrap_or_default()
    }
}
