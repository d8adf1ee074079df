//! Times the disk calls that clients wait for, because a failing cloud disk usually hangs instead of returning an error.
//!
//! A call ages only by `tick`, so the time in which the whole process was paused does not count against the disk.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

pub const TICK: Duration = Duration::from_millis(100);
const OVERDUE_AFTER: Duration = Duration::from_secs(2);
const HUNG_AFTER: Duration = Duration::from_secs(10);
/// How long a disk stays stalled after its last overdue call has returned.
const STALLED_FOR: Duration = Duration::from_secs(30);
pub(crate) const SLOW_SYNC: Duration = Duration::from_millis(250);
/// The median is that of this many syncs, as far as they are recent. So an idle disk counts as fast.
const RECENT_SYNCS: usize = 5;
const RECENT_FOR: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Call {
    LogSync,
    Spill,
    /// Of a payload or of the log.
    Read,
}

/// From best to worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskHealth {
    #[default]
    Fast,
    Slow,
    /// An overdue call has returned recently.
    Recovering,
    /// A call has been running for two seconds.
    Overdue,
    /// A call has been running for ten seconds.
    Hung,
}

impl DiskHealth {
    pub fn is_stalled(self) -> bool {
        self >= DiskHealth::Recovering
    }
}

#[derive(Default)]
pub struct Watchdog(Mutex<Calls>);

#[derive(Default)]
struct Calls {
    /// The running calls with their ages. A `Timer` owns one slot.
    slots: Vec<Option<(Call, Duration)>>,
    /// When each of the last syncs ended, and how long it took.
    syncs: VecDeque<(Instant, Duration)>,
    overdue_at: Option<Instant>,
}

/// Times a call until it is dropped.
#[must_use]
pub struct Timer<'a> {
    watchdog: &'a Watchdog,
    slot: usize,
    began: Instant,
}

impl Watchdog {
    pub fn time(&self, call: Call) -> Timer<'_> {
        let slots = &mut self.lock().slots;
        let slot = slots.iter().position(Option::is_none).unwrap_or_else(|| {
            slots.push(None);
            slots.len() - 1
        });
        slots[slot] = Some((call, Duration::ZERO));
        Timer {
            watchdog: self,
            slot,
            began: Instant::now(),
        }
    }

    /// Call it every `TICK`.
    pub fn tick(&self, now: Instant) -> DiskHealth {
        let mut calls = self.lock();
        calls
            .slots
            .iter_mut()
            .flatten()
            .for_each(|(_, age)| *age += TICK);
        let oldest = calls
            .slots
            .iter()
            .flatten()
            .copied()
            .max_by_key(|(_, age)| *age);
        if let Some((call, age)) = oldest.filter(|(_, age)| *age >= OVERDUE_AFTER) {
            if calls.overdue_at.replace(now).is_none() {
                tracing::warn!(?call, "the disk is stalled");
            }
            return if age < HUNG_AFTER {
                DiskHealth::Overdue
            } else {
                DiskHealth::Hung
            };
        }
        if calls
            .overdue_at
            .take_if(|at| now >= *at + STALLED_FOR)
            .is_some()
        {
            tracing::info!("the disk is no longer stalled");
        }
        let recent = calls.syncs.iter().filter(|(at, _)| now < *at + RECENT_FOR);
        let slow = recent.clone().filter(|(_, took)| *took >= SLOW_SYNC);
        let is_slow =
            2 * slow.count() > recent.count() || calls.sync_age() >= Some(OVERDUE_AFTER / 2);
        match (calls.overdue_at, is_slow) {
            (Some(_), _) => DiskHealth::Recovering,
            (None, true) => DiskHealth::Slow,
            (None, false) => DiskHealth::Fast,
        }
    }

    pub fn is_log_overdue(&self) -> bool {
        self.lock().sync_age() >= Some(OVERDUE_AFTER)
    }

    /// Returns when the log last synced, which is `now` while it does, and how long a sync takes.
    pub fn last_sync(&self, now: Instant) -> (Instant, Duration) {
        let calls = self.lock();
        let (at, took) = calls.syncs.back().copied().unwrap_or((now, Duration::ZERO));
        // One quick sync must not make a slow disk look fast.
        let mut times = Vec::from_iter(calls.syncs.iter().map(|(_, took)| *took));
        times.sort();
        let took = times
            .get(times.len() / 2)
            .map_or(took, |median| took.max(*median));
        let running = calls.sync_age().map(|age| age.saturating_sub(TICK));
        running.map_or((at, took), |running| (now, took.max(running)))
    }

    fn lock(&self) -> MutexGuard<'_, Calls> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Calls {
    fn sync_age(&self) -> Option<Duration> {
        let mut running = self.slots.iter().flatten();
        running.find_map(|(call, age)| (*call == Call::LogSync).then_some(*age))
    }
}

impl Drop for Timer<'_> {
    fn drop(&mut self) {
        let mut calls = self.watchdog.lock();
        if let Some((Call::LogSync, age)) = calls.slots[self.slot].take() {
            if calls.syncs.len() == RECENT_SYNCS {
                calls.syncs.pop_front();
            }
            let now = Instant::now();
            calls
                .syncs
                .push_back((now, (now - self.began).min(age + TICK)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::DiskHealth::*;
    use super::*;

    async fn after(watchdog: &Watchdog, ticks: u32) -> DiskHealth {
        let mut health = Fast;
        for _ in 0..ticks {
            tokio::time::advance(TICK).await;
            health = watchdog.tick(Instant::now());
        }
        health
    }

    #[tokio::test(start_paused = true)]
    async fn one_hung_call_among_quick_ones_stalls_the_disk_until_well_after_it_returns() {
        let watchdog = Watchdog::default();
        let hung = watchdog.time(Call::Read);
        for (ticks, expected) in [(19, Fast), (1, Overdue), (79, Overdue), (1, Hung)] {
            drop([Call::Read, Call::LogSync].map(|call| watchdog.time(call)));
            assert_eq!(after(&watchdog, ticks).await, expected);
        }
        assert!(!watchdog.is_log_overdue());
        drop(hung);
        assert_eq!(after(&watchdog, 299).await, Recovering);
        assert_eq!(after(&watchdog, 1).await, Fast);
    }

    #[tokio::test(start_paused = true)]
    async fn a_disk_is_slow_by_its_median_sync_and_fast_when_idle() {
        let watchdog = Watchdog::default();
        for (ticks, expected) in [(0, Fast), (0, Fast), (9, Fast), (3, Fast), (3, Slow)] {
            let sync = watchdog.time(Call::LogSync);
            after(&watchdog, ticks).await;
            drop(sync);
            assert_eq!(after(&watchdog, 1).await, expected);
        }
        assert_eq!(after(&watchdog, 100).await, Fast);
    }

    #[tokio::test(start_paused = true)]
    async fn a_process_pause_does_not_count() {
        let watchdog = Watchdog::default();
        let sync = watchdog.time(Call::LogSync);
        tokio::time::advance(Duration::from_mins(1)).await;
        assert_eq!(after(&watchdog, 1).await, Fast);
        drop(sync);
        assert_eq!(after(&watchdog, 1).await, Fast);
    }
}
