//! Exponential backoff with jitter.

use std::time::Duration;

/// Doubles from `min` to `max` with each consecutive failure, with ±25% jitter.
pub fn backoff(failures: u32, min: Duration, max: Duration) -> Duration {
    let doubled = min.saturating_mul(1 << failures.saturating_sub(1).min(16));
    let jitter = 0.75 + fastrand::f64() / 2.0;
    doubled.min(max).mul_f64(jitter)
}
