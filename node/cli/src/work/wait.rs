//! Limits the waits that the worker adds to an attempt.

use std::time::Duration;

use taskstore_api::v1::Task;

/// Shortens a wait so that it causes no timeout, which would use an attempt.
pub fn within_timeout(task: &Task, wait: Duration) -> Duration {
    match task.timeout_ms {
        0 => wait,
        timeout_ms => wait.min(Duration::from_millis(timeout_ms / 4)),
    }
}
