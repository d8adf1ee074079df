//! The budgets that a member's memory limit and volume allow. The operator sizes members with the same functions.

use crate::{LOG_BUDGET_BYTES_MIN, MemoryPlan, STORAGE_BUDGET_BYTES_MAX, scaled};

pub fn memory_budget_bytes(limit_bytes: Option<u64>) -> u64 {
    scaled(MemoryPlan::for_limit(limit_bytes).budget_bytes as usize) as u64
}

/// `volume_bytes` is the size of the file system.
pub fn storage_budget_bytes(volume_bytes: u64, log_bytes: u64) -> u64 {
    // Payload files take up to 8/7 of the data, and rows and compaction some more. Payloads that are in no file yet
    // take up to twice the log. An install or a restore holds the data twice.
    let beside = |logs: u64| volume_bytes.saturating_sub(log_bytes.saturating_mul(logs));
    let budget = (beside(3) / 4 * 3)
        .max(beside(1) / 10)
        .min(volume_bytes / 100 * 49)
        .min(STORAGE_BUDGET_BYTES_MAX);
    // The size of a ZFS or Btrfs volume fluctuates, and each change would take a log entry.
    let step = (budget / 256).next_power_of_two();
    budget / step * step
}

/// The next size of a log, if it is too small for a state that is charged `memory_bytes`.
///
/// A checkpoint rewrites all rows after each quarter of the log. Rows take about a third of their charge, so with a log
/// of 1.5 times the charge, checkpoints write no more than the log does. Up to a fifth of the storage budget, a larger
/// log never lowers that budget.
pub fn grown_log_bytes(log_bytes: u64, memory_bytes: u64, storage_bytes: u64) -> Option<u64> {
    let grown = (2 * log_bytes).min(storage_bytes / 5);
    let is_too_small = (LOG_BUDGET_BYTES_MIN..memory_bytes / 2 * 3).contains(&log_bytes);
    (is_too_small && grown >= log_bytes / 4 * 5).then_some(grown)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sizes of a log on this volume, while its store grows to this many tasks.
    fn log_sizes(volume_bytes: u64, log_bytes: u64, tasks: u64) -> Vec<u64> {
        let budget = storage_budget_bytes(volume_bytes, log_bytes);
        let next = |log_bytes: &u64| grown_log_bytes(*log_bytes, tasks * 330, budget);
        std::iter::successors(Some(log_bytes), next).collect()
    }

    #[test]
    fn the_log_sizes_are_those_in_the_manual() {
        let mib = |volume_gib: u64, tasks| {
            let sizes = log_sizes(volume_gib << 30, 1 << 30, tasks);
            Vec::from_iter(sizes.iter().map(|bytes| bytes >> 20))
        };
        assert_eq!(mib(10, 8_000_000), [1_024]);
        assert_eq!(mib(100, 2_000_000), [1_024]);
        assert_eq!(mib(20, 8_000_000), [1_024, 1_996]);
        assert_eq!(mib(40, 8_000_000), [1_024, 2_048, 3_993]);
        assert_eq!(mib(100, 17_000_000), [1_024, 2_048, 4_096, 6_553]);
    }

    #[test]
    fn a_growing_log_never_lowers_the_storage_budget() {
        for volume_bytes in (1 << 30..100 << 30).step_by(97 << 20) {
            for initial in [64 << 20, 256 << 20, 1 << 30, 3 << 30] {
                let budget = storage_budget_bytes(volume_bytes, initial);
                for grown in log_sizes(volume_bytes, initial, 100_000_000) {
                    assert_eq!(storage_budget_bytes(volume_bytes, grown), budget);
                }
            }
        }
    }

    #[test]
    fn the_storage_budgets_are_those_in_the_manual() {
        let budget_mib = |volume_gib: u64| storage_budget_bytes(volume_gib << 30, 1 << 30) >> 20;
        assert_eq!(
            [1, 4, 10, 20, 100, 1_000].map(budget_mib),
            [0, 768, 4_992, 9_984, 32_768, 32_768]
        );
    }
}
