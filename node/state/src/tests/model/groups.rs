//! The limits and pauses of groups in the model.

use taskstore_proto::v1::QueueSettings;

use super::Queue;
use crate::commands::GroupChange;

impl Queue {
    pub(super) fn change_group(&mut self, group: &str, change: &GroupChange, now: u64) {
        let until = match change {
            GroupChange::Limits(limits) => {
                self.group_limits.insert(group.into(), limits.0);
                return;
            }
            GroupChange::Pause { duration_ms: 0 } => u64::MAX,
            GroupChange::Pause { duration_ms } => now + duration_ms,
            GroupChange::Resume => 0,
            GroupChange::Update(_) => unreachable!("no history has {change:?}"),
        };
        self.group_pauses.insert(group.into(), until);
    }

    pub(super) fn change_settings(&mut self, settings: QueueSettings) {
        let period =
            |it: &QueueSettings| (it.group_rate_limit > 0).then_some(it.group_rate_period_ms);
        if let Some(before) = period(&self.settings).filter(|it| Some(*it) != period(&settings)) {
            let own = self.group_limits.values_mut();
            let inheriting = own.filter(|it| it.rate_limit > 0 && it.rate_period_ms == 0);
            inheriting.for_each(|it| it.rate_period_ms = before);
        }
        self.settings = settings;
    }

    pub(super) fn reset_changed_windows(&mut self, before: &Queue) {
        let after = self.clone();
        let period = |queue: &Queue, group: &str| queue.group_rate(group).map(|(_, period)| period);
        self.group_starts
            .retain(|(group, _)| period(before, group) == period(&after, group));
    }

    /// The limit and its period.
    pub(super) fn group_rate(&self, group: &str) -> Option<(u32, u64)> {
        let own = self.group_limits.get(group).copied().unwrap_or_default();
        let shared = Some((
            self.settings.group_rate_limit,
            self.settings.group_rate_period_ms,
        ))
        .filter(|it| it.0 > 0);
        match (own.rate_limit, own.rate_period_ms) {
            (0, _) => shared,
            (limit, 0) => Some((limit, shared.map_or(1_000, |it| it.1))),
            own => Some(own),
        }
    }

    pub(super) fn group_concurrency(&self, group: &str) -> u32 {
        let own = self.group_limits.get(group).map(|it| it.max_concurrency);
        own.filter(|max| *max > 0)
            .unwrap_or(self.settings.max_group_concurrency)
    }

    /// Whether the group is paused or at its rate limit.
    pub(super) fn holds(&self, group: &str, now: u64) -> bool {
        let is_reached = |(limit, period)| {
            let recent = self
                .group_starts
                .iter()
                .filter(|(of, at)| of == group && at + period > now);
            recent.count() as u32 >= limit
        };
        let is_paused = self
            .group_pauses
            .get(group)
            .is_some_and(|until| *until > now);
        !group.is_empty() && (is_paused || self.group_rate(group).is_some_and(is_reached))
    }
}
