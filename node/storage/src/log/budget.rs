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
const NEAR: Duration = Duration::from_millis(10);
/// How often the first waiter checks whether the rate has changed.
const LOOK_EVERY: Duration = Duration::from_millis(50);
const UNLIMITED: u64 = u64::MAX;
/// Space reserved for interleaved frames without entries: votes, purges and commits.
const OTHER_FRAMES_BYTES: u64 = 16 << 10;

pub struct Budget {
    shared: Arc<Shared>,
    geometry: Geometry,
    bytes_per_second: AtomicU64,
    is_stuck: AtomicBool,
    line: Mutex<Owed>,
}

/// Bytes appended ahead of the rate limit.
struct Owed {
    bytes: f64,
    at: Instant,
}

impl Budget {
    pub fn new(shared: Arc<Shared>, geometry: Geometry) -> Budget {
        let nothing = Owed {
            bytes: 0.0,
            at: Instant::now(),
        };
        Budget {
            shared,
            geometry,
            bytes_per_second: AtomicU64::new(UNLIMITED),
            is_stuck: AtomicBool::new(false),
            line: Mutex::new(nothing),
        }
    }

    /// How many bytes of the log creates may fill.
    pub fn creates_bytes_max(&self) -> u64 {
        let largest = most_on_disk(self.geometry.entry_bytes_max());
        let usable = self.geometry.usable_bytes().saturating_sub(largest);
        usable / 100 * LOG_CREATES_PERCENT_MAX
    }

    /// Whether entries of this size fit after those already queued. If an entry does not fit, the writer exits the
    /// process.
    pub fn has_room(&self, bytes: usize) -> bool {
        let log = self.shared.lock();
        let (used, waiting) = (log.head.used_bytes(self.geometry), log.waiting_bytes);
        drop(log);
        let next = most_on_disk(waiting + bytes) + OTHER_FRAMES_BYTES;
        used + next <= self.geometry.usable_bytes()
    }

    /// Sets the rate limit for creates. `None` removes it.
    pub fn set_pace(&self, bytes_per_second: Option<u64>) {
        let bytes_per_second = bytes_per_second.unwrap_or(UNLIMITED);
        self.bytes_per_second
            .store(bytes_per_second, Ordering::Relaxed);
    }

    fn pace(&self) -> Option<u64> {
        let pace = self.bytes_per_second.load(Ordering::Relaxed);
        (pace != UNLIMITED).then_some(pace)
    }

    /// Takes `bytes` from the rate limit if that needs no wait. Otherwise the caller falls back to `acquire`.
    pub fn is_turn(&self, bytes: usize) -> bool {
        if self.pace().is_none() {
            return true;
        }
        // Commands that are already waiting go first.
        let Ok(mut owed) = self.line.try_lock() else {
            return false;
        };
        let has_come = owed.wait(self.pace(), Instant::now()).is_none();
        if has_come {
            owed.bytes += bytes as f64;
        }
        has_come
    }

    /// Waits until the rate limit admits `bytes`. Callers are served in FIFO order.
    pub async fn turn(&self, bytes: usize) {
        let mut owed = self.line.lock().await;
        while let Some(wait) = owed.wait(self.pace(), Instant::now()) {
            sleep(wait.min(LOOK_EVERY)).await;
        }
        owed.bytes += bytes as f64;
    }

    /// Records whether snapshots are failing, in which case nothing frees the log.
    pub fn set_stuck(&self, is_stuck: bool) {
        self.is_stuck.store(is_stuck, Ordering::Relaxed);
    }

    pub fn is_stuck(&self) -> bool {
        self.is_stuck.load(Ordering::Relaxed)
    }
}

impl Owed {
    /// Returns how long the next command must wait, if at all.
    fn wait(&mut self, bytes_per_second: Option<u64>, now: Instant) -> Option<Duration> {
        let elapsed = now.duration_since(self.at).as_secs_f64();
        self.at = now;
        let Some(pace) = bytes_per_second else {
            self.bytes = 0.0;
            return None;
        };
        let pace = pace.max(1) as f64;
        self.bytes = (self.bytes - pace * elapsed).max(0.0);
        let wait = Duration::try_from_secs_f64(self.bytes / pace).unwrap_or(Duration::MAX);
        (wait > NEAR).then_some(wait)
    }
}

/// Worst-case disk space for entries of this size: an entry that does not fit in the current segment wastes the rest of
/// it.
fn most_on_disk(bytes: usize) -> u64 {
    2 * (sectors_for(HEADER_BYTES + bytes) * SECTOR_BYTES) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_follow_the_rate_and_a_new_rate_applies_at_once() {
        let begun = Instant::now();
        let mut owed = Owed {
            bytes: 0.0,
            at: begun,
        };
        let at = |ms| begun + Duration::from_millis(ms);
        assert_eq!(owed.wait(Some(1_000), at(0)), None);
        owed.bytes += 1_000.0;
        let left = |wait: Option<Duration>| wait.map_or(0, |wait| wait.as_millis());
        assert_eq!(left(owed.wait(Some(1_000), at(0))), 1_000);
        assert_eq!(left(owed.wait(Some(1_000), at(600))), 400);
        assert_eq!(left(owed.wait(Some(100), at(600))), 4_000);
        // Removing the limit clears the debt.
        assert_eq!(owed.wait(None, at(600)), None);
        assert_eq!(owed.wait(Some(1), at(600)), None);
    }
}
