//! What a member knows about its own memory and volume, and the budgets that follow from them.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use taskstore_proto::v1;

use crate::lock::lock;
use limits::{MemoryPlan, STORAGE_BUDGET_BYTES_MAX, scaled};
use state::commands::Growth;
use state::model::ByResource;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Resources {
    pub memory_limit_bytes: Option<u64>,
    pub volume_bytes: u64,
    pub log_bytes: u64,
}

impl Resources {
    fn budgets(self) -> ByResource<u64> {
        // Payload files take up to 8/7 of the data, and rows and compaction some more. Payloads that are in no file yet
        // take up to twice the log. An install or a restore holds the data twice.
        let beside = |logs: u64| self.volume_bytes.saturating_sub(logs * self.log_bytes);
        let storage = (beside(3) / 4 * 3)
            .max(beside(1) / 10)
            .min(self.volume_bytes / 100 * 49)
            .min(STORAGE_BUDGET_BYTES_MAX);
        // The size of a ZFS or Btrfs volume fluctuates, and each change would take a log entry.
        let step = (storage / 256).next_power_of_two();
        let memory = MemoryPlan::for_limit(self.memory_limit_bytes).budget_bytes;
        ByResource {
            memory: scaled(memory as usize) as u64,
            storage: storage / step * step,
        }
    }
}

#[derive(Default)]
pub(crate) struct Capacity {
    /// `None` until the first measurement.
    pub resources: Mutex<Option<Resources>>,
    pub status: Mutex<Option<v1::CapacityStatus>>,
    pub guard: MemoryGuard,
}

impl Capacity {
    pub fn own_budgets(&self) -> Option<ByResource<u64>> {
        lock(&self.resources).map(Resources::budgets)
    }

    pub fn status(&self) -> Option<v1::CapacityStatus> {
        lock(&self.status).clone()
    }

    pub fn memory_limit_bytes(&self) -> Option<u64> {
        lock(&self.resources).and_then(|resources| resources.memory_limit_bytes)
    }
}

/// The size of the data in sixteenths of the budget, while the store is below feature level 7.
#[derive(Default)]
pub(crate) struct MemoryGuard(AtomicU64);

impl MemoryGuard {
    pub fn is_full(&self) -> bool {
        !self.admits(Growth::New)
    }

    pub fn set(&self, sixteenths: u64) {
        self.0.store(sixteenths, Ordering::Relaxed);
    }

    pub fn admits(&self, growth: Growth) -> bool {
        let sixteenths = self.0.load(Ordering::Relaxed);
        match growth {
            Growth::Resent => true,
            Growth::Continuation => sixteenths < 18,
            Growth::New => sixteenths < 16,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_storage_budgets_are_those_in_the_manual() {
        let budget_mib = |volume_gib: u64| {
            let resources = Resources {
                memory_limit_bytes: None,
                volume_bytes: volume_gib << 30,
                log_bytes: 1 << 30,
            };
            resources.budgets().storage >> 20
        };
        assert_eq!(
            [1, 4, 10, 20, 100, 1_000].map(budget_mib),
            [0, 768, 4_992, 9_984, 32_768, 32_768]
        );
    }
}
