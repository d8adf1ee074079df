//! The memory policy: how much data fits within a limit, when finished tasks are evicted, and what is rejected.
//!
//! The main signal is the state's own estimate of its size. It is the same on followers, survives a restart, and falls
//! as soon as tasks are deleted, whereas the allocator may keep the freed pages. Measured memory is only a backstop,
//! for what the estimate misses.

use limits::FINISHED_AGE_MS_MIN;
use state::commands::{Evict, Growth};

/// Memory that does not depend on the data: the log's cache, payloads that are not spilled yet, sled's cache, and
/// requests in flight.
const RESERVED_BYTES: u64 = 192 << 20;
/// Anonymous memory, in percent of the limit, at which the backstop engages. The kernel needs the rest for socket
/// buffers and dirty pages.
const BACKSTOP_PERCENT: u64 = 85;
/// Further growth, in percent of the limit, at which the backstop lowers the budget again.
const BACKSTOP_STEP_PERCENT: u64 = 3;

/// What a member measures about its process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Usage {
    pub limit_bytes: u64,
    /// Excludes the page cache, which the kernel reclaims before it kills a process.
    pub anonymous_bytes: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pressure {
    #[default]
    Normal,
    /// New work is rejected.
    Full,
    /// Workers have added still more, so their writes are rejected too, except for plain claims and settles.
    Critical,
}

impl Pressure {
    pub fn admits(self, growth: Growth) -> bool {
        match growth {
            Growth::Resent => true,
            Growth::Continuation => self < Pressure::Critical,
            Growth::New => self < Pressure::Full,
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Assessment {
    pub pressure: Pressure,
    /// The size of the data at which the store is full, or `None` without a limit.
    pub budget_bytes: Option<u64>,
    data_bytes: u64,
    backstop: Option<Backstop>,
}

/// While the process is near its limit, the data may not outgrow the size at which it got there. It may return to that
/// size after a drain, because it then reuses the pages that the allocator has kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Backstop {
    anonymous_bytes: u64,
    data_bytes: u64,
}

impl Assessment {
    /// `usage` is `None` without a limit.
    pub fn next(self, usage: Option<Usage>, data_bytes: u64) -> Assessment {
        let Some(usage) = usage else {
            return Assessment::default();
        };
        let backstop = Backstop::next(self.backstop, usage, data_bytes);
        let ceiling_bytes = backstop.map_or(u64::MAX, |backstop| backstop.data_bytes);
        let mut next = Assessment {
            pressure: Pressure::Normal,
            budget_bytes: Some(budget_bytes(usage.limit_bytes).min(ceiling_bytes)),
            data_bytes,
            backstop,
        };
        next.pressure = match () {
            () if next.uses(18) => Pressure::Critical,
            () if next.uses(16) => Pressure::Full,
            () if next.uses(15) => self.pressure.min(Pressure::Full),
            () => Pressure::Normal,
        };
        next
    }

    /// Returns what to evict, if anything. Eviction starts before the store is full, so that finished tasks never cause
    /// a rejection. The youngest go last, because a caller that lost a response retries and must find the result.
    pub fn eviction(&self, now_ms: u64) -> Option<Evict> {
        let age_ms = match () {
            () if self.uses(18) => 0,
            () if self.uses(15) => FINISHED_AGE_MS_MIN / 12,
            () if self.uses(14) => FINISHED_AGE_MS_MIN,
            () => return None,
        };
        Some(Evict {
            finished_until_ms: now_ms.saturating_sub(age_ms),
            tombstone_bytes_max: self.budget_bytes? / 16,
        })
    }

    /// Whether the data takes at least this many sixteenths of the budget.
    fn uses(&self, sixteenths: u64) -> bool {
        self.budget_bytes
            .is_some_and(|budget| self.data_bytes >= budget / 16 * sixteenths)
    }
}

impl Backstop {
    fn next(before: Option<Backstop>, usage: Usage, data_bytes: u64) -> Option<Backstop> {
        let (percent, anonymous_bytes) = (usage.limit_bytes / 100, usage.anonymous_bytes);
        if anonymous_bytes < percent * BACKSTOP_PERCENT {
            return None;
        }
        let step_bytes = percent * BACKSTOP_STEP_PERCENT;
        Some(match before {
            Some(before) if anonymous_bytes < before.anonymous_bytes + step_bytes => before,
            _ => Backstop {
                anonymous_bytes,
                data_bytes: before.map_or(data_bytes, |before| before.data_bytes.min(data_bytes)),
            },
        })
    }
}

/// Even at critical pressure, the data must fit twice: a follower loads the leader's snapshot beside its own state, and
/// rows that change while a snapshot is written are copied. A limit too small for the reserve still gets a budget.
fn budget_bytes(limit_bytes: u64) -> u64 {
    let available = limit_bytes.saturating_sub(RESERVED_BYTES);
    available.max(limit_bytes / 4) / 9 * 4
}

#[cfg(test)]
mod tests {
    use super::Pressure::{Critical, Full, Normal};
    use super::*;

    const MIB: u64 = 1 << 20;
    /// Has a budget of 400 MiB.
    const LIMIT: u64 = RESERVED_BYTES + 900 * MIB;

    fn after(before: Assessment, anonymous_percent: u64, data_mib: u64) -> Assessment {
        let usage = Usage {
            limit_bytes: LIMIT,
            anonymous_bytes: LIMIT * anonymous_percent / 100,
        };
        before.next(Some(usage), data_mib * MIB)
    }

    /// Each step is the anonymous memory in percent of the limit, the data in MiB, and the resulting pressure.
    fn check(steps: &[(u64, u64, Pressure)]) {
        let mut assessment = Assessment::default();
        for (at, (anonymous_percent, data_mib, pressure)) in steps.iter().enumerate() {
            assessment = after(assessment, *anonymous_percent, *data_mib);
            assert_eq!(assessment.pressure, *pressure, "step {at}");
        }
    }

    #[test]
    fn a_full_store_reopens_with_hysteresis() {
        check(&[
            (50, 399, Normal),
            (50, 400, Full),
            (50, 450, Critical),
            (50, 449, Full),
            (50, 375, Full),
            (50, 374, Normal),
            (50, 399, Normal),
        ]);
    }

    #[test]
    fn the_backstop_rejects_what_the_estimate_misses_until_memory_falls() {
        check(&[(84, 150, Normal), (85, 160, Full), (84, 160, Normal)]);
    }

    #[test]
    fn a_drained_store_refills_although_the_allocator_keeps_its_pages() {
        check(&[
            (85, 160, Full),
            (86, 0, Normal),
            (86, 159, Normal),
            (86, 160, Full),
        ]);
    }

    #[test]
    fn the_backstop_tightens_if_the_pages_are_not_reused() {
        check(&[
            (85, 160, Full),
            (85, 0, Normal),
            (89, 80, Full),
            (93, 85, Full),
            (93, 90, Critical),
            (93, 74, Normal),
        ]);
    }

    #[test]
    fn raising_or_removing_the_limit_reopens_the_store() {
        let full = after(Assessment::default(), 90, 400);
        let raised = Usage {
            limit_bytes: 2 * LIMIT,
            anonymous_bytes: LIMIT,
        };
        assert_eq!(full.next(Some(raised), 400 * MIB).pressure, Normal);
        let unlimited = full.next(None, u64::MAX);
        assert_eq!((unlimited.pressure, unlimited.eviction(0)), (Normal, None));
    }

    #[test]
    fn eviction_reaches_younger_tasks_as_the_store_fills() {
        let age_ms = |data_mib| {
            let evict = after(Assessment::default(), 50, data_mib).eviction(100_000)?;
            assert_eq!(evict.tombstone_bytes_max, 25 * MIB);
            Some(100_000 - evict.finished_until_ms)
        };
        let expected = [None, Some(60_000), Some(5_000), Some(5_000), Some(0)];
        assert_eq!([349, 350, 375, 449, 450].map(age_ms), expected);
    }

    #[test]
    fn workers_are_rejected_last_and_resent_commands_never() {
        let admitted = |class| [Normal, Full, Critical].map(|pressure| pressure.admits(class));
        assert_eq!(admitted(Growth::New), [true, false, false]);
        assert_eq!(admitted(Growth::Continuation), [true, true, false]);
        assert_eq!(admitted(Growth::Resent), [true, true, true]);
    }

    #[test]
    fn the_budgets_are_those_in_the_manual() {
        let budget_mib = |limit_mib| budget_bytes(limit_mib * MIB) / MIB;
        let limits = [128, 256, 512, 1_024, 2_048, 4_096];
        assert_eq!(limits.map(budget_mib), [14, 28, 142, 369, 824, 1_735]);
    }
}
