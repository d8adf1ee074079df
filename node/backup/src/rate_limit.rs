//! A byte rate limiter. Each part waits until it may be transferred, so the average over a few parts stays within the
//! limit.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

#[derive(Debug)]
pub struct RateLimit {
    bytes_per_second_max: Option<u64>,
    free_at: Mutex<Instant>,
}

impl RateLimit {
    /// `None` and 0 mean no limit.
    pub fn new(bytes_per_second_max: Option<u64>) -> RateLimit {
        RateLimit {
            bytes_per_second_max: bytes_per_second_max.filter(|bytes| *bytes > 0),
            free_at: Mutex::new(Instant::now()),
        }
    }

    /// Waits until `bytes` may be transferred.
    pub async fn acquire(&self, bytes: u64) {
        let Some(bytes_per_second) = self.bytes_per_second_max else {
            return;
        };
        let at = {
            let mut free_at = self.free_at.lock().unwrap_or_else(PoisonError::into_inner);
            let (at, next) = acquire(*free_at, Instant::now(), bytes, bytes_per_second);
            *free_at = next;
            at
        };
        tokio::time::sleep_until(at).await;
    }
}

/// Returns when `bytes` may be transferred, and when the next ones may follow.
fn acquire(
    free_at: Instant,
    now: Instant,
    bytes: u64,
    bytes_per_second: u64,
) -> (Instant, Instant) {
    let at = free_at.max(now);
    let takes = Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64);
    (at, at + takes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_follow_the_rate_limit_and_idle_time_earns_no_burst() {
        let begun = Instant::now();
        let mut free_at = begun;
        let mut at = begun;
        for _ in 0..11 {
            (at, free_at) = acquire(free_at, begun, 500, 1_000);
        }
        assert_eq!(at - begun, Duration::from_secs(5));
        let later = begun + Duration::from_secs(60);
        let (first, next) = acquire(free_at, later, 500, 1_000);
        assert_eq!(
            (first - later, next - later),
            (Duration::ZERO, Duration::from_millis(500))
        );
    }
}
