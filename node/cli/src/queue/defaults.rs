//! The values that the store uses for unset queue settings. The API reports them as 0.

use taskstore_api::v1;

use limits::{ATTEMPTS_DEFAULT, FINISHED_AGE_MS_MAX, FINISHED_ROWS_MAX, LEASE_EXPIRATIONS_MAX};

const SECOND_MS: u64 = 1_000;
const HOUR_MS: u64 = 3_600_000;

/// Some defaults depend on the settings that are `set`. 0 means unlimited.
pub fn of(set: &v1::QueueSettings) -> v1::QueueSettings {
    v1::QueueSettings {
        max_attempts: ATTEMPTS_DEFAULT,
        max_lease_expirations: match set.max_attempts {
            0 => ATTEMPTS_DEFAULT,
            attempts => attempts.max(LEASE_EXPIRATIONS_MAX),
        },
        backoff_initial_ms: match set.backoff_max_ms {
            0 => SECOND_MS,
            max => max.min(SECOND_MS),
        },
        backoff_max_ms: HOUR_MS.max(set.backoff_initial_ms),
        rate_period_ms: SECOND_MS,
        group_rate_period_ms: SECOND_MS,
        retention_ms: FINISHED_AGE_MS_MAX,
        retention_count: FINISHED_ROWS_MAX,
        ..Default::default()
    }
}
