//! The budgets that a member's memory limit and volume allow. The operator sizes members with the same functions.

use crate::{MemoryPlan, STORAGE_BUDGET_BYTES_MAX, scaled};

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_storage_budgets_are_those_in_the_manual() {
        let budget_mib = |volume_gib: u64| storage_budget_bytes(volume_gib << 30, 1 << 30) >> 20;
        assert_eq!(
            [1, 4, 10, 20, 100, 1_000].map(budget_mib),
            [0, 768, 4_992, 9_984, 32_768, 32_768]
        );
    }
}
