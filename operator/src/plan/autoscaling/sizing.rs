//! The sizes that autoscaling steps through, and their budgets.

use crds::{TaskStoreCluster, quantity};
use limits::{STORAGE_BUDGET_BYTES_MAX, memory_budget_bytes, storage_budget_bytes};

use crate::world::capacity::{DataUsage, needs_growth};
use crate::world::sizes::Resource;

const GIB: u64 = 1 << 30;

/// Returns the budget that members of this size have at least. A file system may take a tenth of its volume.
pub fn budget(cluster: &TaskStoreCluster, resource: Resource, bytes: u64) -> u64 {
    let log_bytes = quantity::units(&cluster.spec.storage.log_budget).unwrap_or(0);
    match resource {
        Resource::Memory => memory_budget_bytes(Some(bytes)),
        Resource::Storage => storage_budget_bytes(bytes / 10 * 9, log_bytes),
    }
}

/// Returns the sizes above `from`, each twice the last, up to `max`.
pub fn doublings(from: u64, max: u64) -> impl Iterator<Item = u64> {
    let next = move |bytes: &u64| {
        (1..max)
            .contains(bytes)
            .then(|| bytes.saturating_mul(2).min(max))
    };
    std::iter::successors(Some(from), next).skip(1)
}

/// Returns the maximum of the spec, or the smallest size with the largest budget if that is less.
pub fn useful_max(cluster: &TaskStoreCluster, resource: Resource) -> u64 {
    let max = resource.size(cluster).max.unwrap_or(0);
    let mut sizes = (1..=max / GIB).map(|gib| gib * GIB);
    let largest = sizes.find(|bytes| budget(cluster, resource, *bytes) >= STORAGE_BUDGET_BYTES_MAX);
    largest.unwrap_or(max)
}

/// Whether members of this size hold the data, and would not have to grow for it.
pub fn fits(cluster: &TaskStoreCluster, resource: Resource, bytes: u64, usage: DataUsage) -> bool {
    let budget = budget(cluster, resource, bytes);
    let used = resource.pick(usage.memory_bytes, usage.storage_bytes);
    !needs_growth(used, budget) && used.saturating_add(usage.history_bytes) <= budget
}

/// Returns the first size that fits the data, or else the last.
pub fn to_fit(cluster: &TaskStoreCluster, resource: Resource, usage: DataUsage) -> u64 {
    let mut size = resource.size(cluster).min;
    for next in doublings(size, useful_max(cluster, resource)) {
        if !fits(cluster, resource, size, usage) {
            size = next;
        }
    }
    size
}
