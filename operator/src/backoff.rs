//! How long to wait before the next try.

use std::time::Duration;

/// Returns the wait after a number of failures in a row. It doubles from `min` to `max`, with jitter so that many do not
/// try again at the same moment.
pub fn backoff(failures: u32, min: Duration, max: Duration) -> Duration {
    let doubled = min.saturating_mul(1 << failures.saturating_sub(1).min(16));
    let jitter = 0.75 + fastrand::f64() / 2.0;
    doubled.min(max).mul_f64(jitter)
}
