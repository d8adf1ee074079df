//! The store's budgets as its leader reports them, and the memory limits that they follow from.

use crds::{MemberId, TaskStoreCluster};

use super::pod::Pod;
use super::sizes::Resource;

pub const MIB: u64 = 1 << 20;

/// Use is rounded, so that light load leaves it unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Capacity {
    pub memory: Usage,
    pub storage: Usage,
    /// Rounded down.
    pub history_bytes: u64,
    /// What a member must hold in memory, including history. Rounded up.
    pub data_bytes: u64,
    pub full: Option<FullNamespaces>,
    pub has_quotas: bool,
}

impl Capacity {
    pub fn usage(&self) -> DataUsage {
        DataUsage {
            memory_bytes: self.memory.used_bytes,
            storage_bytes: self.storage.used_bytes,
            history_bytes: self.data_bytes.saturating_sub(self.memory.used_bytes),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    pub budget_bytes: u64,
    /// The voter that sets the budget.
    pub member: MemberId,
    /// Excludes history. Rounded down.
    pub used_bytes: u64,
}

/// Whether protected data has passed 60% of a budget, at which autoscaling grows the store. Creates are rejected from
/// 87.5%.
pub fn needs_growth(used_bytes: u64, budget_bytes: u64) -> bool {
    used_bytes > budget_bytes / 5 * 3
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DataUsage {
    /// Excludes history.
    pub memory_bytes: u64,
    /// Excludes history.
    pub storage_bytes: u64,
    pub history_bytes: u64,
}

impl Default for Usage {
    fn default() -> Self {
        Self {
            budget_bytes: 0,
            member: MemberId(0),
            used_bytes: 0,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FullNamespaces {
    pub count: u32,
    /// Cause and remedy for the fullest.
    pub message: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedQuotas {
    pub incarnation: u16,
    /// Hash of `spec.quotas`.
    pub quotas: String,
    /// Why the store rejected the quotas and kept its previous ones.
    pub rejected: Option<String>,
}

/// A snapshot that a member took for an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    pub operation: String,
    pub member: MemberId,
}

/// Returns the memory limit in effect, in bytes, if it is below the pod's.
pub fn lowered_limit(cluster: &TaskStoreCluster, pod: &Pod) -> Option<u64> {
    let limit = Resource::Memory.size(cluster).current;
    // Kubernetes treats 0 as no limit.
    let running = pod.memory_limit.filter(|bytes| *bytes > 0);
    (limit > 0 && running.is_none_or(|running| limit < running)).then_some(limit)
}
