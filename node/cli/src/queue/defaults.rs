//! The values that the store uses for unset queue settings. The API reports them as 0.

use taskstore_api::v1;

use limits::{ABANDONMENTS_MAX, ATTEMPTS_DEFAULT, FINISHED_AGE_MS_MAX, FINISHED_ROWS_MAX};

const SECOND_MS: u64 = 1_000;
const HOUR_MS: u64 = 3_600_000;

/// Some defaults depend on the settings that are `set`. 0 means unlimited.
pub fn of(set: &v1::QueueRules) -> v1::QueueRules {
    v1::QueueRules {
        attempts_max: ATTEMPTS_DEFAULT,
        crashes_max: match set.attempts_max {
            0 => ATTEMPTS_DEFAULT,
            attempts => attempts.max(ABANDONMENTS_MAX),
        },
        retry_ms_first: match set.retry_ms_max {
            0 => SECOND_MS,
            max => max.min(SECOND_MS),
        },
        retry_ms_max: HOUR_MS.max(set.retry_ms_first),
        starts_per_ms: SECOND_MS,
        group_starts_per_ms: SECOND_MS,
        keep_ms: FINISHED_AGE_MS_MAX,
        keep_tasks: FINISHED_ROWS_MAX,
        ..Default::default()
    }
}
