//! Rounds and rate-limits a leader's capacity report, which would otherwise cause a reconcile and a status write every
//! second under load.

use std::time::Duration;

use crds::MemberId;
use limits::scaled;
use taskstore_wire::v1;
use tokio::time::Instant;

use crate::world::capacity::{Capacity, FullNamespaces, MIB, Usage, needs_growth};

const UPDATE_INTERVAL: Duration = Duration::from_secs(30);
/// Simulated stores hold very little.
const STEP_BYTES_MIN: u64 = scaled(scaled(MIB as usize)) as u64;

pub fn read(status: &v1::CapacityStatus) -> Capacity {
    let memory = status.memory.unwrap_or_default();
    let data_bytes = memory.used_bytes.saturating_add(status.history_bytes);
    let data_step = step(data_bytes);
    Capacity {
        memory: usage(memory),
        storage: usage(status.storage.unwrap_or_default()),
        history_bytes: round_down(status.history_bytes, memory.budget_bytes),
        data_bytes: data_bytes.div_ceil(data_step).saturating_mul(data_step),
        full: (status.full_namespaces > 0).then(|| FullNamespaces {
            count: status.full_namespaces,
            message: status.full_message.clone(),
        }),
        has_quotas: status.quota_patterns > 0,
    }
}

fn usage(status: v1::BudgetStatus) -> Usage {
    Usage {
        budget_bytes: status.budget_bytes,
        member: MemberId(status.member_id),
        used_bytes: round_down(status.used_bytes, status.budget_bytes),
    }
}

fn round_down(bytes: u64, budget_bytes: u64) -> u64 {
    bytes - bytes % step(budget_bytes)
}

/// Returns the largest power of two up to 1/64 of `bytes`, and at least 1 MiB.
fn step(bytes: u64) -> u64 {
    1 << (bytes / 64).max(STEP_BYTES_MIN).ilog2()
}

/// Passes a change of use at most once per interval. Other changes pass at once, and so does use that fills a namespace
/// or calls for growth.
#[derive(Default)]
pub struct Throttle {
    passed: Option<(Instant, Capacity)>,
    last_full: Option<(Instant, FullNamespaces)>,
}

impl Throttle {
    pub fn apply(&mut self, capacity: &mut Capacity, now: Instant) {
        let is_recent = |at: &Instant| now.duration_since(*at) < UPDATE_INTERVAL;
        // A namespace that is being drained has room for moments, so it counts as full until a whole interval has passed.
        if let Some(full) = capacity.full.take() {
            self.last_full = Some((now, full));
        }
        self.last_full.take_if(|(at, _)| !is_recent(at));
        capacity.full = self.last_full.as_ref().map(|(_, full)| full.clone());

        let urgent = |it: &Capacity| {
            let budgets = [it.memory.budget_bytes, it.storage.budget_bytes];
            (budgets, it.has_quotas, it.full.is_some())
        };
        let is_high = |it: Usage| needs_growth(it.used_bytes, it.budget_bytes);
        let has_crossed = |passed: &Capacity| {
            let pairs = [
                (passed.memory, capacity.memory),
                (passed.storage, capacity.storage),
            ];
            pairs
                .into_iter()
                .any(|(before, now)| is_high(now) && !is_high(before))
        };
        match &self.passed {
            Some((_, passed)) if passed == capacity => {}
            Some((at, passed))
                if is_recent(at) && urgent(passed) == urgent(capacity) && !has_crossed(passed) =>
            {
                capacity.clone_from(passed);
            }
            _ => self.passed = Some((now, capacity.clone())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(budget_mib: u64, used_bytes: u64, full_message: &str) -> Capacity {
        read(&v1::CapacityStatus {
            memory: Some(v1::BudgetStatus {
                budget_bytes: budget_mib * MIB,
                member_id: 1,
                used_bytes,
            }),
            history_bytes: 3 * MIB,
            full_namespaces: u32::from(!full_message.is_empty()),
            full_message: full_message.into(),
            ..v1::CapacityStatus::default()
        })
    }

    #[test]
    fn use_is_rounded_down_by_the_budget_and_the_data_up_by_its_own_size() {
        let mib = |it: Capacity| {
            [it.memory.used_bytes, it.history_bytes, it.data_bytes].map(|bytes| bytes / MIB)
        };
        assert_eq!(mib(report(142, 5 * MIB + 1, "")), [4, 2, 9]);
        assert_eq!(mib(report(7_025, 5 * MIB + 1, "")), [0, 0, 9]);
        assert_eq!(mib(report(7_025, 1_030 * MIB, "")), [1_024, 0, 1_040]);
        assert_eq!(report(142, MIB + 1, ""), report(142, MIB + 900_000, ""));
    }

    #[test]
    fn use_changes_once_per_interval_unless_it_calls_for_growth() {
        let (mut throttle, start) = (Throttle::default(), Instant::now());
        let rows = [
            (0, 142, 10, 10),
            (29, 142, 20, 10),
            (30, 142, 30, 30),
            (31, 142, 40, 30),
            (32, 200, 50, 50),
            (33, 200, 120, 50),
            (34, 200, 122, 122),
            (35, 200, 118, 122),
        ];
        for (second, budget_mib, used_mib, expected) in rows {
            let mut capacity = report(budget_mib, used_mib * MIB, "");
            throttle.apply(&mut capacity, start + Duration::from_secs(second));
            assert_eq!(capacity.memory.used_bytes / MIB, expected, "at {second} s");
        }
    }

    #[test]
    fn a_full_namespace_is_reported_at_once_and_does_not_flap() {
        let (mut throttle, start) = (Throttle::default(), Instant::now());
        let rows = [
            (0, "", ""),
            (1, "a", "a"),
            (2, "", "a"),
            (20, "b", "a"),
            (49, "", "b"),
            (50, "", ""),
        ];
        for (second, message, expected) in rows {
            let mut capacity = report(142, 0, message);
            throttle.apply(&mut capacity, start + Duration::from_secs(second));
            let message = capacity.full.map(|full| full.message).unwrap_or_default();
            assert_eq!(message, expected, "at {second} s");
        }
    }
}
