//! Random settings of queues and groups, with limits that a few tasks reach.

use taskstore_proto::v1;

use super::choices::any_variant;
use super::commands::Draw;
use super::topics::Topic::*;
use crate::commands::{ConfigureQueue, GroupChange, SettingsChange};
use crate::model::{Encoded, SettingsUpdate};

const DAY_MS: u64 = 86_400_000;

impl Draw<'_> {
    pub fn has_settings(&self) -> bool {
        let topics = [Concurrency, RateLimits, Pauses, Crashes, Backoff, Retention];
        let later = [Fifo, LengthLimits, GroupRateLimits, KeptPayloads];
        topics.into_iter().chain(later).any(|it| self.has(it))
    }

    pub fn configure(&self) -> ConfigureQueue {
        let change = any_variant!(self, SettingsChange {
            SettingsChange::Settings(_), 4 => SettingsChange::Settings(Encoded(self.settings())),
            SettingsChange::Paused(_), self.weight(Pauses, 6) => SettingsChange::Paused(self.percent(35)),
            SettingsChange::Group(..), self.weight(GroupOverrides, 9) => {
                SettingsChange::Group(self.one_of(&["g", "g", "h", "idle"]).into(), self.group_change())
            },
            SettingsChange::ResetGroups, self.weight(GroupOverrides, 1) => SettingsChange::ResetGroups,
            SettingsChange::Update(_), self.weight(Updates, 4) => SettingsChange::Update(self.update(self.settings())),
        });
        ConfigureQueue {
            namespace: self.namespace.clone(),
            queue: self.queue(),
            change,
        }
    }

    pub fn settings(&self) -> v1::QueueSettings {
        let count = |topic, usual: &[u32], max| match self.option(topic, usual) {
            0 => 0,
            usual => self.or_extreme(usual, &[max]),
        };
        let number = |topic, usual: &[u64], max| match self.option(topic, usual) {
            0 => 0,
            usual => self.or_extreme(usual, &[0, 1, max]),
        };
        // A group with a high limit records its starts coarsely, which the exact model does not know.
        let highest_rate = if self.has(Extremes) { 40 } else { 3 };
        v1::QueueSettings {
            max_attempts: count(Backoff, &[0, 1, 3], 1_000),
            max_lease_expirations: count(Crashes, &[0, 1, 1, 1, 2], 1_000),
            backoff_initial_ms: number(Backoff, &[0, 300], 3_650 * DAY_MS),
            backoff_max_ms: number(Backoff, &[0, 200, 5_000], 3_650 * DAY_MS),
            max_concurrency: count(Concurrency, &[0, 0, 1, 2], u32::MAX),
            max_group_concurrency: count(Concurrency, &[0, 1, 2], u32::MAX),
            rate_limit: count(RateLimits, &[0, 1, 3, 40], 1_000_000),
            rate_period_ms: number(RateLimits, &[1_000, 4_000, 40_000], DAY_MS),
            retention_ms: number(Retention, &[0, 3_000, 9_000], 90 * DAY_MS),
            retention_count: number(Retention, &[0, 2, 6], 1_000_000),
            ordered: self.option(Fifo, &[true, true, false]),
            max_length: number(LengthLimits, &[0, 2, 4, 8], u64::MAX),
            max_bytes: number(LengthLimits, &[0, 0, 2, 7], u64::MAX),
            group_rate_limit: count(GroupRateLimits, &[0, 1, 2, highest_rate], 1_000_000),
            group_rate_period_ms: number(GroupRateLimits, &[1_000, 4_000, 40_000], DAY_MS),
            keep_payloads: self.option(KeptPayloads, &[true, true, true, false]),
        }
    }

    fn update<S>(&self, set: S) -> SettingsUpdate<S> {
        SettingsUpdate {
            reset: (1..=16).filter(|_| self.percent(40)).collect(),
            set: Encoded(set),
        }
    }

    fn group_change(&self) -> GroupChange {
        let rates = [(0, 0), (0, 0), (1, 0), (3, 0), (1, 4_000), (2, 1_000)];
        let (rate_limit, rate_period_ms) =
            self.or_extreme(self.one_of(&rates), &[(1_000_000, DAY_MS), (1, 1)]);
        let limits = || v1::GroupSettings {
            max_concurrency: self.one_of(&[0, 1, 3]),
            rate_limit,
            rate_period_ms,
        };
        any_variant!(self, GroupChange {
            GroupChange::Limits(_), 2 => GroupChange::Limits(Encoded(limits())),
            GroupChange::Update(_), self.weight(Updates, 2) => GroupChange::Update(self.update(limits())),
            GroupChange::Pause { .. }, 1 => GroupChange::Pause { duration_ms: self.one_of(&[0, 500, 3_000]) },
            GroupChange::Resume, 1 => GroupChange::Resume,
        })
    }
}
