//! Times a member's disk calls and sums them up as its `DiskHealth`, because a failing cloud disk usually hangs instead
//! of returning an error.
//!
//! A call ages only by `tick`, so the time in which the whole process was paused does not count against the disk.

#[cfg(test)]
mod tests;
mod volumes;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

pub use self::volumes::timed_write;

pub const TICK: Duration = Duration::from_millis(100);
pub const OVERDUE_AFTER: Duration = Duration::from_secs(2);
const BULK_OVERDUE_AFTER: Duration = Duration::from_secs(10);
pub const HUNG_AFTER: Duration = Duration::from_secs(10);
const SYNC_HUNG_AFTER: Duration = Duration::from_secs(30);
/// How long a disk stays stalled after its last overdue call has returned.
const STALLED_FOR: Duration = Duration::from_secs(30);
pub(crate) const SLOW_SYNC: Duration = Duration::from_millis(250);
/// The median is that of this many syncs, as far as they are recent. So an idle disk counts as fast.
const RECENT_SYNCS: usize = 5;
const RECENT_FOR: Duration = Duration::from_secs(10);
/// A stalled disk has recovered after this many fast syncs in a row.
const RECOVERED_SYNCS: u32 = 2;
const PROBE_AFTER: Duration = Duration::from_secs(10);
/// A stalled leader may be waiting to learn that this disk has recovered.
const RECOVERING_PROBE_AFTER: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Call {
    LogSync,
    /// The sync of an idle disk. Unlike the log's, it postpones no election.
    Probe,
    Spill,
    /// Of a payload or of the log.
    Read,
    /// Any other change of a file, such as a few MiB of a snapshot or a restore.
    BulkWrite,
    /// A piece of a file that is being verified or loaded.
    BulkRead,
}

/// From best to worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskHealth {
    #[default]
    Fast,
    Slow,
    /// An overdue call has returned recently, and syncs are fast again.
    Recovered,
    /// An overdue call has returned recently.
    Recovering,
    /// A call has been running for two seconds, or a bulk call for ten.
    Overdue,
    /// A call that clients wait for, or a probe, has been running for ten seconds.
    Hung,
    /// A sync has been running for 30 seconds, or a write while no sync succeeded.
    SyncHung,
}

impl DiskHealth {
    pub fn is_stalled(self) -> bool {
        self >= DiskHealth::Recovered
    }
}

#[derive(Default)]
pub struct Watchdog {
    calls: Mutex<Calls>,
    health: watch::Sender<DiskHealth>,
}

#[derive(Default)]
struct Calls {
    /// The running calls with their ages. A `Timer` owns one slot.
    slots: Vec<Option<(Call, Duration)>>,
    /// When each of the log's last syncs ended, and how long it took.
    log_syncs: VecDeque<(Instant, Duration)>,
    overdue_at: Option<Instant>,
    /// In a row, and since the last overdue call.
    fast_syncs: u32,
    since_sync: Duration,
    /// Since the end of any call but a read.
    since_write: Duration,
    bulk_calls_ended: u64,
}

/// Times a call until it is dropped.
#[must_use]
pub struct Timer {
    watchdog: Arc<Watchdog>,
    slot: usize,
    began: Instant,
}

impl Watchdog {
    pub fn time(self: &Arc<Self>, call: Call) -> Timer {
        let slots = &mut self.lock().slots;
        let slot = slots.iter().position(Option::is_none).unwrap_or_else(|| {
            slots.push(None);
            slots.len() - 1
        });
        slots[slot] = Some((call, Duration::ZERO));
        Timer {
            watchdog: self.clone(),
            slot,
            began: Instant::now(),
        }
    }

    /// Call it every `TICK`.
    pub fn tick(&self, now: Instant) -> DiskHealth {
        let health = self.lock().tick(now);
        self.health
            .send_if_modified(|old| std::mem::replace(old, health) != health);
        health
    }

    /// As of the last tick.
    pub fn health(&self) -> DiskHealth {
        *self.health.borrow()
    }

    pub fn watch_health(&self) -> watch::Receiver<DiskHealth> {
        self.health.subscribe()
    }

    /// Whether the disk has been idle for so long that its health is unknown.
    pub fn is_probe_due(&self) -> bool {
        let idle = match self.health() {
            DiskHealth::Recovering => RECOVERING_PROBE_AFTER,
            _ => PROBE_AFTER,
        };
        let calls = self.lock();
        calls.since_write >= idle && !calls.running().any(|(call, _)| call.is_sync())
    }

    /// Grows while the member stores, verifies or loads a snapshot.
    pub fn bulk_calls_ended(&self) -> u64 {
        self.lock().bulk_calls_ended
    }

    pub fn is_log_overdue(&self) -> bool {
        self.lock().log_sync_age() >= Some(OVERDUE_AFTER)
    }

    /// Returns when the log last synced, which is `now` while it does, and how long a sync takes.
    pub fn last_sync(&self, now: Instant) -> (Instant, Duration) {
        let calls = self.lock();
        let last = calls.log_syncs.back().copied();
        let (at, took) = last.unwrap_or((now, Duration::ZERO));
        // One quick sync must not make a slow disk look fast.
        let mut times = Vec::from_iter(calls.log_syncs.iter().map(|(_, took)| *took));
        times.sort();
        let took = times
            .get(times.len() / 2)
            .map_or(took, |median| took.max(*median));
        let running = calls.log_sync_age().map(|age| age.saturating_sub(TICK));
        running.map_or((at, took), |running| (now, took.max(running)))
    }

    fn lock(&self) -> MutexGuard<'_, Calls> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Call {
    fn is_sync(self) -> bool {
        matches!(self, Call::LogSync | Call::Probe)
    }

    fn is_bulk(self) -> bool {
        matches!(self, Call::BulkWrite | Call::BulkRead)
    }

    /// `None` unless a call of this age is overdue.
    fn health(self, age: Duration, since_sync: Duration) -> Option<DiskHealth> {
        let unsynced_for = match self {
            Call::LogSync | Call::Probe => age,
            Call::BulkWrite => age.min(since_sync),
            Call::Spill | Call::Read | Call::BulkRead => Duration::ZERO,
        };
        if unsynced_for >= SYNC_HUNG_AFTER {
            Some(DiskHealth::SyncHung)
        } else if self.is_bulk() {
            (age >= BULK_OVERDUE_AFTER).then_some(DiskHealth::Overdue)
        } else if age >= HUNG_AFTER {
            Some(DiskHealth::Hung)
        } else {
            (age >= OVERDUE_AFTER).then_some(DiskHealth::Overdue)
        }
    }
}

impl Calls {
    fn tick(&mut self, now: Instant) -> DiskHealth {
        let ages = self.slots.iter_mut().flatten().map(|(_, age)| age);
        for age in ages.chain([&mut self.since_sync, &mut self.since_write]) {
            *age += TICK;
        }
        let worst = self
            .running()
            .filter_map(|(call, age)| Some((call, call.health(age, self.since_sync)?)))
            .max_by_key(|(_, health)| *health);
        if let Some((call, health)) = worst {
            self.fast_syncs = 0;
            if self.overdue_at.replace(now).is_none() {
                tracing::warn!(?call, "the disk is stalled");
            }
            return health;
        }
        let has_ended = |at: &mut Instant| now >= *at + STALLED_FOR;
        if self.overdue_at.take_if(has_ended).is_some() {
            tracing::info!("the disk is no longer stalled");
        }
        match self.overdue_at {
            Some(_) if self.has_recovered() => DiskHealth::Recovered,
            Some(_) => DiskHealth::Recovering,
            None if self.is_slow(now) => DiskHealth::Slow,
            None => DiskHealth::Fast,
        }
    }

    fn has_recovered(&self) -> bool {
        let is_slow = |(call, age): (Call, Duration)| call.is_sync() && age >= SLOW_SYNC;
        self.fast_syncs >= RECOVERED_SYNCS && !self.running().any(is_slow)
    }

    fn is_slow(&self, now: Instant) -> bool {
        let syncs = self.log_syncs.iter();
        let recent = syncs.filter(|(at, _)| now < *at + RECENT_FOR);
        let slow = recent.clone().filter(|(_, took)| *took >= SLOW_SYNC);
        2 * slow.count() > recent.count() || self.log_sync_age() >= Some(OVERDUE_AFTER / 2)
    }

    fn running(&self) -> impl Iterator<Item = (Call, Duration)> {
        self.slots.iter().flatten().copied()
    }

    fn log_sync_age(&self) -> Option<Duration> {
        self.running()
            .find_map(|(call, age)| (call == Call::LogSync).then_some(age))
    }

    fn end(&mut self, call: Call, took: Duration, now: Instant) {
        self.bulk_calls_ended += u64::from(call.is_bulk());
        if !matches!(call, Call::Read | Call::BulkRead) {
            self.since_write = Duration::ZERO;
        }
        if call.is_sync() {
            self.since_sync = Duration::ZERO;
            self.fast_syncs = match took < SLOW_SYNC {
                true => self.fast_syncs.saturating_add(1),
                false => 0,
            };
        }
        if call == Call::LogSync {
            if self.log_syncs.len() == RECENT_SYNCS {
                self.log_syncs.pop_front();
            }
            self.log_syncs.push_back((now, took));
        }
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        let (mut calls, now) = (self.watchdog.lock(), Instant::now());
        if let Some((call, age)) = calls.slots[self.slot].take() {
            calls.end(call, (now - self.began).min(age + TICK), now);
        }
    }
}
