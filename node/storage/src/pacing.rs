//! Limits the rate of background reads and writes, so that a sync of the log does not queue behind them.
//!
//! Cloud disks have a throughput limit that a member cannot query. So the rate grows while the log's syncs are fast,
//! and halves after a slow one. Nothing is limited while the log is idle.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use limits::scaled;

/// A quarter of the baseline of AWS gp3, in bytes per second.
const RATE_MIN: f64 = scaled(32 << 20) as f64;
const RATE_MAX: f64 = scaled(1 << 30) as f64;
/// The part by which the rate grows in each second that it is fully used.
const GROWTH: f64 = 0.25;
/// Each byte of the log earns this many on top of the rate, so that checkpoints keep up with any load.
const BYTES_PER_LOG_BYTE: f64 = 2.0;
const SLOW_SYNC: Duration = Duration::from_millis(20);
const IDLE: Duration = Duration::from_millis(100);
const RECHECK_INTERVAL: Duration = Duration::from_millis(4);

/// A leaky bucket that all background work of a process shares. The simulator provides one to each member.
#[derive(Debug)]
pub struct Pacer {
    bytes_per_second: f64,
    /// Bytes that were read or written ahead of the rate, as of `at`.
    debt_bytes: f64,
    at: Option<Instant>,
    log_synced_at: Option<Instant>,
}

impl Default for Pacer {
    fn default() -> Pacer {
        Pacer::NEW
    }
}

impl Pacer {
    const NEW: Pacer = Pacer {
        bytes_per_second: RATE_MIN,
        debt_bytes: 0.0,
        at: None,
        log_synced_at: None,
    };

    fn note_log_sync(&mut self, bytes: usize, took: Duration, now: Instant) {
        self.log_synced_at = Some(now);
        self.debt_bytes = (self.debt_bytes - bytes as f64 * BYTES_PER_LOG_BYTE).max(0.0);
        if took >= SLOW_SYNC {
            self.bytes_per_second = (self.bytes_per_second / 2.0).max(RATE_MIN);
        }
    }

    /// Returns how long to wait after reading or writing this many bytes.
    fn charge(&mut self, bytes: usize, now: Instant) -> Duration {
        let before = self.at.replace(now).unwrap_or(now);
        if self.log_synced_at.is_none_or(|at| now - at >= IDLE) {
            self.debt_bytes = 0.0;
            return Duration::ZERO;
        }
        let paid = self.bytes_per_second * (now - before).as_secs_f64();
        let paid = paid.min(self.debt_bytes);
        self.debt_bytes += bytes as f64 - paid;
        self.bytes_per_second = (self.bytes_per_second + paid * GROWTH).min(RATE_MAX);
        Duration::from_secs_f64(self.debt_bytes / self.bytes_per_second)
    }
}

fn with_pacer<T>(change: impl FnOnce(&mut Pacer) -> T) -> T {
    static PACER: Mutex<Pacer> = Mutex::new(Pacer::NEW);
    if let Some(pacer) = host::provided::<std::sync::Arc<Mutex<Pacer>>>() {
        return change(&mut pacer.lock().expect("pacing does not panic"));
    }
    change(&mut PACER.lock().expect("pacing does not panic"))
}

pub(crate) fn note_log_sync(bytes: usize, took: Duration) {
    with_pacer(|pacer| pacer.note_log_sync(bytes, took, Instant::now()));
}

/// Blocks until the rate allows these bytes. It must not run on an async thread, or under a lock that clients need.
pub(crate) fn pace(bytes: usize) {
    let charge = |bytes| with_pacer(|pacer| pacer.charge(bytes, Instant::now()));
    // The log may pay off the debt sooner. Debts of later callers do not prolong the wait.
    for _ in 0..charge(bytes).as_micros() / RECHECK_INTERVAL.as_micros() {
        host::thread::sleep(RECHECK_INTERVAL);
        if charge(0) < RECHECK_INTERVAL {
            break;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;
    const FAST: Duration = Duration::from_millis(1);

    /// Returns the MiB that a background job moves in a second, while the log syncs `frame_bytes` every millisecond.
    fn second(pacer: &mut Pacer, now: &mut Instant, frame_bytes: usize, took: Duration) -> usize {
        let mut chunks = 0;
        for _ in 0..1_000 {
            *now += Duration::from_millis(1);
            pacer.note_log_sync(frame_bytes, took, *now);
            while pacer.charge(0, *now) < RECHECK_INTERVAL {
                pacer.charge(MIB / 8, *now);
                chunks += 1;
            }
        }
        chunks / 8
    }

    #[test]
    fn the_rate_grows_while_syncs_are_fast_and_halves_after_a_slow_one() {
        let (pacer, now) = (&mut Pacer::default(), &mut Instant::now());
        let rates = Vec::from_iter((0..5).map(|_| second(pacer, now, 0, FAST)));
        assert!(
            rates[0].abs_diff(36) <= 1 && rates[4].abs_diff(99) <= 1,
            "{rates:?}"
        );
        pacer.note_log_sync(0, SLOW_SYNC, *now);
        assert!(second(pacer, now, 0, FAST).abs_diff(63) <= 1);
    }

    #[test]
    fn on_a_slow_disk_background_work_still_outpaces_the_log() {
        let (pacer, now) = (&mut Pacer::default(), &mut Instant::now());
        assert_eq!(second(pacer, now, 0, SLOW_SYNC), 32);
        assert_eq!(second(pacer, now, MIB / 20, SLOW_SYNC), 132);
    }

    #[test]
    fn nothing_waits_while_the_log_is_idle() {
        let (mut pacer, now) = (Pacer::default(), Instant::now());
        assert_eq!(pacer.charge(64 * MIB, now), Duration::ZERO);
        pacer.note_log_sync(0, FAST, now);
        assert_eq!(pacer.charge(64 * MIB, now), Duration::from_secs(2));
        assert_eq!(pacer.charge(64 * MIB, now + IDLE), Duration::ZERO);
    }
}
