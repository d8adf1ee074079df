//! Queue settings: as they are stored, and with their defaults filled in.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1::{GroupSettings, QueueSettings};

use super::{
    Encoded, Feature, GROUP_TIMES_MAX, Level, Limits, QueueId, RateLimit, RecentStarts, Seq,
    TIMES_MAX, WindowMode,
};
use limits::ATTEMPTS_DEFAULT;

/// Only queues with settings have a row. Persisted as postcard.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SettingsRow {
    pub queue: QueueId,
    pub paused: bool,
    pub settings: Encoded<QueueSettings>,
    pub starts: RecentStarts,
}

/// The effective settings of a queue, with defaults filled in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EffectiveSettings {
    pub paused: bool,
    pub max_attempts: u32,
    pub max_lease_expirations: Option<u32>,
    pub backoff: Backoff,
    pub max_concurrency: u64,
    pub max_group_concurrency: u64,
    pub ordered: bool,
    /// The concurrency limit of a FIFO group: 1 from feature level 6 on. Before that, an earlier task that became
    /// available could start while another was running.
    pub max_fifo_concurrency: u64,
    pub max_length: u64,
    pub max_bytes: u64,
    pub rate: Option<RateLimit>,
    pub group_rate: Option<RateLimit>,
    pub retention_ms: u64,
    /// Finished tasks beyond this count are still retained for `retention_ms_min`, because a caller that lost a response
    /// retries and must find the result.
    pub retention_count: u64,
    pub retention_ms_min: u64,
    pub keep_payloads: bool,
}

impl EffectiveSettings {
    pub fn new(row: &SettingsRow, limits: &Limits, level: Level) -> EffectiveSettings {
        let set = &row.settings.0;
        let or = |value: u64, default: u64| if value == 0 { default } else { value };
        let first_ms = or(set.backoff_initial_ms, Backoff::default().first_ms);
        let max_ms = or(set.backoff_max_ms, Backoff::default().max_ms.max(first_ms));
        EffectiveSettings {
            paused: row.paused,
            max_attempts: or(set.max_attempts.into(), ATTEMPTS_DEFAULT.into()) as u32,
            max_lease_expirations: Some(set.max_lease_expirations).filter(|max| *max > 0),
            backoff: match level.has(Feature::StrictBackoffMax) {
                false => Backoff {
                    first_ms,
                    max_ms: max_ms.max(first_ms),
                },
                true => Backoff {
                    first_ms: first_ms.min(max_ms),
                    max_ms,
                },
            },
            max_concurrency: or(set.max_concurrency.into(), u64::MAX),
            max_group_concurrency: or(set.max_group_concurrency.into(), u64::MAX),
            ordered: set.ordered,
            max_fifo_concurrency: match set.ordered && level.has(Feature::StrictFifo) {
                true => 1,
                false => u64::MAX,
            },
            max_length: or(set.max_length, u64::MAX),
            max_bytes: or(set.max_bytes, u64::MAX),
            rate: (set.rate_limit > 0).then(|| RateLimit {
                rate_limit: set.rate_limit.into(),
                per_ms: or(set.rate_period_ms, 1_000),
                mode: match level.has(Feature::ExactRateLimits) {
                    false => WindowMode::Buckets,
                    true => WindowMode::Starts,
                },
                times_max: TIMES_MAX,
            }),
            group_rate: group_rate(set.group_rate_limit, set.group_rate_period_ms),
            retention_ms: or(set.retention_ms, limits.finished_age_ms_max),
            retention_count: or(set.retention_count, u64::MAX),
            retention_ms_min: limits.finished_age_ms_min,
            keep_payloads: set.keep_payloads,
        }
    }

    /// Whether a running task that ends may let another one start.
    pub fn limits_concurrency(&self) -> bool {
        self.max_concurrency < u64::MAX || self.max_group_concurrency < u64::MAX || self.ordered
    }

    /// The rate limit of a group with these limits of its own.
    pub fn group_rate_with(&self, own: GroupSettings) -> Option<RateLimit> {
        let per_ms = match (own.rate_period_ms, self.group_rate) {
            (0, Some(queue)) => queue.per_ms,
            (own, _) => own,
        };
        group_rate(own.rate_limit, per_ms).or(self.group_rate)
    }

    pub fn group_settings(&self) -> EffectiveGroupSettings {
        EffectiveGroupSettings {
            max_concurrency: match self.ordered {
                true => self.max_fifo_concurrency,
                false => self.max_group_concurrency,
            },
            rate_limit: self.group_rate.map_or(u64::MAX, |rate| rate.rate_limit),
            ordered: self.ordered,
        }
    }
}

fn group_rate(rate_limit: u32, per_ms: u64) -> Option<RateLimit> {
    (rate_limit > 0).then(|| RateLimit {
        rate_limit: rate_limit.into(),
        per_ms: if per_ms == 0 { 1_000 } else { per_ms },
        mode: WindowMode::Starts,
        times_max: GROUP_TIMES_MAX,
    })
}

impl Default for EffectiveSettings {
    fn default() -> EffectiveSettings {
        EffectiveSettings::new(&SettingsRow::default(), &Limits::default(), Level::FIRST)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EffectiveGroupSettings {
    pub max_concurrency: u64,
    pub rate_limit: u64,
    /// FIFO: a group's tasks run one at a time, in creation order.
    pub ordered: bool,
}

/// Exponential backoff between attempts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Backoff {
    pub first_ms: u64,
    pub max_ms: u64,
}

impl Default for Backoff {
    fn default() -> Backoff {
        Backoff {
            first_ms: 1_000,
            max_ms: 3_600_000,
        }
    }
}

impl Backoff {
    /// Doubles with each failure up to `max_ms`, plus up to 10% of deterministic jitter, so that tasks that failed
    /// together do not retry together.
    pub fn wait_ms(self, failures: u32, seq: Seq) -> u64 {
        let doublings = failures.saturating_sub(1).min(32);
        let wait_ms = self
            .first_ms
            .saturating_mul(1 << doublings)
            .min(self.max_ms);
        let mixed = (seq.0 ^ (u64::from(failures) << 48)).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        wait_ms + mixed % (wait_ms / 10 + 1)
    }
}
