//! Tracks free space in the log and throttles the commands that fill it.
//!
//! Only a snapshot frees log space. While one is in progress, the snapshot job sets a byte rate that all creates share,
//! so creates slow down as the snapshot takes longer but never stop. The last part of the log is reserved for other
//! commands.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::Geometry;
use super::frame::HEADER_BYTES;
use super::queue::Shared;
use super::sector::{SECTOR_BYTES, sectors_for};
use limits::LOG_CREATES_PERCENT_MAX;

/// Shorter delays are skipped, because timers have millisecond resolution.
const MIN_WAIT: Duration = Duration::from_millis(10);
/// How often the first waiter checks whether the rate has changed.
const RECHECK_INTERVAL: Duration = Duration::from_millis(50);
const UNLIMITED: u64 = u64::MAX;
/// Space reserved for interleaved frames without entries: votes, purges and commits.
const OTHER_FRAMES_BYTES: u64 = 16 << 10;

pub struct Budget {
    shared: Arc<Shared>,
    geometry: Box<dyn Fn() -> Geometry + Send + Sync>,
    bytes_per_second: AtomicU64,
    catch_up_bytes_per_second: AtomicU64,
    admitted_bytes: AtomicU64,
    is_stuck: AtomicBool,
    waiters: Mutex<LeakyBucket>,
}

/// Bytes appended ahead of the rate limit.
struct LeakyBucket {
    bytes: f64,
    at: Instant,
}

impl Budget {
    pub fn new(
        shared: Arc<Shared>,
        geometry: impl Fn() -> Geometry + Send + Sync + 'static,
    ) -> Budget {
        let empty = LeakyBucket {
            bytes: 0.0,
            at: Instant::now(),
        };
        Budget {
            shared,
            geometry: Box::new(geometry),
            bytes_per_second: AtomicU64::new(UNLIMITED),
            catch_up_bytes_per_second: AtomicU64::new(UNLIMITED),
            admitted_bytes: AtomicU64::new(0),
            is_stuck: AtomicBool::new(false),
            waiters: Mutex::new(empty),
        }
    }

    pub fn usable_bytes(&self) -> u64 {
        (self.geometry)().usable_bytes()
    }

    /// How many bytes of the log creates may fill.
    pub fn creates_bytes_max(&self) -> u64 {
        let geometry = (self.geometry)();
        let largest = worst_case_bytes(geometry.entry_bytes_max());
        let usable = geometry.usable_bytes().saturating_sub(largest);
        usable / 100 * LOG_CREATES_PERCENT_MAX
    }

    /// Whether entries of this size fit after those already queued. If an entry does not fit, the writer exits the
    /// process.
    pub fn has_room(&self, bytes: usize) -> bool {
        let (log, geometry) = (self.shared.lock(), (self.geometry)());
        let (used, waiting) = (log.head.used_bytes(geometry), log.waiting_bytes);
        drop(log);
        let has_room = fits(geometry, used, waiting + bytes);
        if !has_room {
            tracing::trace!(target: crate::LOG_FULL, used, bytes);
        }
        has_room
    }

    /// Sets the rate limit for creates. `None` removes it.
    pub fn set_rate_limit(&self, bytes_per_second: Option<u64>) {
        let bytes_per_second = bytes_per_second.unwrap_or(UNLIMITED);
        self.bytes_per_second
            .store(bytes_per_second, Ordering::Relaxed);
    }

    /// Sets a second rate limit, which lets a follower catch up. The lower one applies.
    pub fn set_catch_up_limit(&self, bytes_per_second: Option<u64>) {
        self.catch_up_bytes_per_second
            .store(bytes_per_second.unwrap_or(UNLIMITED), Ordering::Relaxed);
    }

    pub fn is_limited_for_catch_up(&self) -> bool {
        self.catch_up_bytes_per_second.load(Ordering::Relaxed) != UNLIMITED
    }

    /// The total size of the commands that have passed the rate limit.
    pub fn admitted_bytes(&self) -> u64 {
        self.admitted_bytes.load(Ordering::Relaxed)
    }

    fn admit(&self, bytes: usize) {
        self.admitted_bytes
            .fetch_add(bytes as u64, Ordering::Relaxed);
    }

    fn rate_limit(&self) -> Option<u64> {
        let for_catch_up = self.catch_up_bytes_per_second.load(Ordering::Relaxed);
        let rate_limit = self
            .bytes_per_second
            .load(Ordering::Relaxed)
            .min(for_catch_up);
        (rate_limit != UNLIMITED).then_some(rate_limit)
    }

    /// Takes `bytes` from the rate limit if that needs no wait. Otherwise the caller falls back to `acquire`.
    pub fn try_acquire(&self, bytes: usize) -> bool {
        if self.rate_limit().is_none() {
            self.admit(bytes);
            return true;
        }
        // Commands that are already waiting go first.
        let Ok(mut bucket) = self.waiters.try_lock() else {
            return false;
        };
        let is_admitted = bucket.wait(self.rate_limit(), Instant::now()).is_none();
        if is_admitted {
            self.admit(bytes);
            bucket.bytes += bytes as f64;
        }
        is_admitted
    }

    /// Waits until the rate limit admits `bytes`. Callers are served in FIFO order.
    pub async fn acquire(&self, bytes: usize) {
        let mut bucket = self.waiters.lock().await;
        while let Some(wait) = bucket.wait(self.rate_limit(), Instant::now()) {
            sleep(wait.min(RECHECK_INTERVAL)).await;
        }
        self.admit(bytes);
        bucket.bytes += bytes as f64;
    }

    /// Records whether snapshots are failing, in which case nothing frees the log.
    pub fn set_stuck(&self, is_stuck: bool) {
        self.is_stuck.store(is_stuck, Ordering::Relaxed);
    }

    pub fn is_stuck(&self) -> bool {
        self.is_stuck.load(Ordering::Relaxed)
    }
}

impl LeakyBucket {
    /// Returns how long the next command must wait, if at all.
    fn wait(&mut self, bytes_per_second: Option<u64>, now: Instant) -> Option<Duration> {
        let elapsed = now.duration_since(self.at).as_secs_f64();
        self.at = now;
        let Some(rate_limit) = bytes_per_second else {
            self.bytes = 0.0;
            return None;
        };
        let rate_limit = rate_limit.max(1) as f64;
        self.bytes = (self.bytes - rate_limit * elapsed).max(0.0);
        let wait = Duration::try_from_secs_f64(self.bytes / rate_limit).unwrap_or(Duration::MAX);
        (wait > MIN_WAIT).then_some(wait)
    }
}

fn fits(geometry: Geometry, used_bytes: u64, bytes: usize) -> bool {
    used_bytes + worst_case_bytes(bytes) + OTHER_FRAMES_BYTES <= geometry.usable_bytes()
}

/// Worst-case disk space for entries of this size: an entry that does not fit in the current segment wastes the rest of
/// it.
fn worst_case_bytes(bytes: usize) -> u64 {
    2 * (sectors_for(HEADER_BYTES + bytes) * SECTOR_BYTES) as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use limits::{APPEND_BYTES_MAX, ENTRY_BYTES_MAX, LOG_BUDGET_BYTES_MIN, LOG_HIGH_WATER_PERCENT};

    /// Only a log above the high-water mark is sure to be purged. A follower that rejected an append below it would
    /// wait for ever.
    #[test]
    fn a_log_below_the_high_water_mark_takes_the_largest_append() {
        let takes_it = |budget_bytes| {
            let geometry = Geometry::for_budget(budget_bytes);
            let used_bytes = geometry.usable_bytes() * LOG_HIGH_WATER_PERCENT / 100;
            fits(geometry, used_bytes, ENTRY_BYTES_MAX + APPEND_BYTES_MAX)
        };
        for budget_bytes in (LOG_BUDGET_BYTES_MIN..=2 << 30).step_by(1 << 20) {
            assert!(takes_it(budget_bytes), "{budget_bytes}");
        }
        assert!(!takes_it(LOG_BUDGET_BYTES_MIN / 2));
    }

    #[test]
    fn waits_follow_the_rate_and_a_new_rate_applies_at_once() {
        let begun = Instant::now();
        let mut bucket = LeakyBucket {
            bytes: 0.0,
            at: begun,
        };
        let at = |ms| begun + Duration::from_millis(ms);
        assert_eq!(bucket.wait(Some(1_000), at(0)), None);
        bucket.bytes += 1_000.0;
        let left = |wait: Option<Duration>| wait.map_or(0, |wait| wait.as_millis());
        assert_eq!(left(bucket.wait(Some(1_000), at(0))), 1_000);
        assert_eq!(left(bucket.wait(Some(1_000), at(600))), 400);
        assert_eq!(left(bucket.wait(Some(100), at(600))), 4_000);
        // Removing the limit empties the bucket.
        assert_eq!(bucket.wait(None, at(600)), None);
        assert_eq!(bucket.wait(Some(1), at(600)), None);
    }
}
