//! Queue settings and schedules.

use taskstore_proto::v1::QueueSettings;

use super::*;
use crate::model::TaskState;
use crate::tests::queues::{
    backoff_below_the_initial_delay, rate_window_ms, resume_together, shorten_the_period,
};
use crate::tests::schedules::failed_run_after_a_tick;

/// The window is a period, and the bucket in which the tasks started.
#[test]
fn a_rate_limit_counts_in_buckets_up_to_level_4() {
    assert_eq!([4, 5].map(at).map(rate_window_ms), [1_700, 1_600]);
}

/// Both tasks started in the first bucket of the long period.
#[test]
fn a_shorter_period_forgets_recent_starts_at_level_3_and_counts_their_bucket_at_level_4() {
    let started = [3, 4].map(|level| shorten_the_period(at(level), 1_700));
    assert_eq!(started, [2, 0]);
}

#[test]
fn a_transaction_can_exceed_the_concurrency_limit_at_level_3() {
    let settings = QueueSettings {
        max_concurrency: 1,
        ..QueueSettings::default()
    };
    let accepted = [3, 4].map(|level| resume_together(at(level), settings));
    assert_eq!(accepted, [true, false]);
}

#[test]
fn the_initial_backoff_raises_the_maximum_up_to_level_4() {
    for (level, expected_ms) in [(4, 1_000..=1_100), (5, 200..=220)] {
        let due_ms = backoff_below_the_initial_delay(at(level));
        assert!(expected_ms.contains(&due_ms), "{due_ms} at level {level}");
    }
}

#[test]
fn a_tick_leaves_a_failed_run_in_its_backoff_up_to_level_4() {
    let states = [4, 5].map(at).map(failed_run_after_a_tick);
    assert_eq!(states, [TaskState::Retryable, TaskState::Available]);
}
