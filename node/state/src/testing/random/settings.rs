//! Random settings of queues and groups, with limits that a few tasks reach.

use taskstore_proto::v1;

use super::choices::any_variant;
use super::commands::Draw;
use super::topics::Topic::*;
use crate::commands::{ConfigureQueue, GroupChange, SettingsChange};
use crate::model::Encoded;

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
        });
        ConfigureQueue {
            namespace: self.namespace.clone(),
            queue: self.queue(),
            change,
        }
    }

    pub fn settings(&self) -> v1::QueueRules {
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
        v1::QueueRules {
            attempts_max: count(Backoff, &[0, 1, 3], 1_000),
            crashes_max: count(Crashes, &[0, 1, 1, 1, 2], 1_000),
            retry_ms_first: number(Backoff, &[0, 300], 3_650 * DAY_MS),
            retry_ms_max: number(Backoff, &[0, 200, 5_000], 3_650 * DAY_MS),
            running_max: count(Concurrency, &[0, 0, 1, 2], u32::MAX),
            group_running_max: count(Concurrency, &[0, 1, 2], u32::MAX),
            starts_max: count(RateLimits, &[0, 1, 3, 40], 1_000_000),
            starts_per_ms: number(RateLimits, &[1_000, 4_000, 40_000], DAY_MS),
            keep_ms: number(Retention, &[0, 3_000, 9_000], 90 * DAY_MS),
            keep_tasks: number(Retention, &[0, 2, 6], 1_000_000),
            ordered: self.option(Fifo, &[true, true, false]),
            max_length: number(LengthLimits, &[0, 2, 4, 8], u64::MAX),
            max_bytes: number(LengthLimits, &[0, 0, 2, 7], u64::MAX),
            group_starts_max: count(GroupRateLimits, &[0, 1, 2, highest_rate], 1_000_000),
            group_starts_per_ms: number(GroupRateLimits, &[1_000, 4_000, 40_000], DAY_MS),
            keep_payloads: self.option(KeptPayloads, &[true, true, true, false]),
        }
    }

    fn group_change(&self) -> GroupChange {
        let rates = [(0, 0), (0, 0), (1, 0), (3, 0), (1, 4_000), (2, 1_000)];
        let (starts_max, starts_per_ms) =
            self.or_extreme(self.one_of(&rates), &[(1_000_000, DAY_MS), (1, 1)]);
        any_variant!(self, GroupChange {
            GroupChange::Limits(_), 2 => GroupChange::Limits(Encoded(v1::GroupLimits {
                running_max: self.one_of(&[0, 1, 3]),
                starts_max,
                starts_per_ms,
            })),
            GroupChange::Pause { .. }, 1 => GroupChange::Pause { duration_ms: self.one_of(&[0, 500, 3_000]) },
            GroupChange::Resume, 1 => GroupChange::Resume,
        })
    }
}
