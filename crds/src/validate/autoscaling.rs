//! The rules for `spec.autoscaling`.

use super::{Rule, Scope};
use crate::cluster::TaskStoreCluster;
use crate::quantity;

/// A higher limit does not raise the memory budget.
const MEMORY_BYTES_MAX: u64 = 16 << 30;
/// Beside three logs, this fits the largest storage budget, and the extra copies of the most records.
const STORAGE_BYTES_MAX: u64 = 100 << 30;

/// Whether the field is unset, or a quantity that passes the test.
fn memory(cluster: &TaskStoreCluster, is_valid: impl Fn(u64) -> bool) -> bool {
    let max = cluster
        .spec
        .autoscaling
        .as_ref()
        .and_then(|it| it.max_memory.as_ref());
    max.and_then(quantity::units).is_none_or(is_valid)
}

fn storage(cluster: &TaskStoreCluster, is_valid: impl Fn(u64) -> bool) -> bool {
    let max = cluster
        .spec
        .autoscaling
        .as_ref()
        .and_then(|it| it.max_storage.as_ref());
    max.and_then(quantity::units).is_none_or(is_valid)
}

pub const MEMORY_MIN: Rule = Rule {
    scope: Scope::Spec,
    field: "spec.autoscaling.maxMemory",
    cel: "!has(self.autoscaling) || !has(self.autoscaling.maxMemory) || !isQuantity(string(self.autoscaling.maxMemory)) || (has(self.resources.limits) && has(self.resources.limits.memory) && isQuantity(string(self.resources.limits.memory)) && quantity(string(self.resources.limits.memory)).isGreaterThan(quantity('0')) && quantity(string(self.autoscaling.maxMemory)).compareTo(quantity(string(self.resources.limits.memory))) >= 0)",
    message: "autoscaling.maxMemory must be at least resources.limits.memory, which must be set: it is the minimum",
    is_valid: |new, _| {
        let min = new
            .spec
            .resources
            .limits
            .get("memory")
            .and_then(quantity::units);
        memory(new, |max| min.is_some_and(|min| (1..=max).contains(&min)))
    },
};

pub const MEMORY_MAX: Rule = Rule {
    scope: Scope::Spec,
    field: "spec.autoscaling.maxMemory",
    cel: "!has(self.autoscaling) || !has(self.autoscaling.maxMemory) || !isQuantity(string(self.autoscaling.maxMemory)) || quantity(string(self.autoscaling.maxMemory)).compareTo(quantity('16Gi')) <= 0",
    message: "autoscaling.maxMemory must be at most 16Gi: more memory adds no capacity",
    is_valid: |new, _| memory(new, |max| max <= MEMORY_BYTES_MAX),
};

pub const MEMORY_OVERRIDE: Rule = Rule {
    scope: Scope::Spec,
    field: "spec.autoscaling.maxMemory",
    cel: "!has(self.autoscaling) || !has(self.autoscaling.maxMemory) || !has(self.env) || self.env.all(it, it.name != 'TASKSTORE_MEMORY_LIMIT')",
    message: "autoscaling.maxMemory is not allowed with TASKSTORE_MEMORY_LIMIT in env: members would ignore their new limit",
    is_valid: |new, _| {
        memory(new, |_| {
            new.spec
                .env
                .iter()
                .all(|it| it.name != "TASKSTORE_MEMORY_LIMIT")
        })
    },
};

pub const STORAGE_MIN: Rule = Rule {
    scope: Scope::Spec,
    field: "spec.autoscaling.maxStorage",
    cel: "!has(self.autoscaling) || !has(self.autoscaling.maxStorage) || !isQuantity(string(self.autoscaling.maxStorage)) || !isQuantity(string(self.storage.size)) || quantity(string(self.autoscaling.maxStorage)).compareTo(quantity(string(self.storage.size))) >= 0",
    message: "autoscaling.maxStorage must be at least storage.size, which is the minimum and defaults to 10Gi",
    is_valid: |new, _| {
        storage(new, |max| {
            quantity::units(&new.spec.storage.size) <= Some(max)
        })
    },
};

pub const STORAGE_MAX: Rule = Rule {
    scope: Scope::Spec,
    field: "spec.autoscaling.maxStorage",
    cel: "!has(self.autoscaling) || !has(self.autoscaling.maxStorage) || !isQuantity(string(self.autoscaling.maxStorage)) || !isQuantity(string(self.storage.logBudget)) || quantity(string(self.autoscaling.maxStorage)).compareTo(quantity('100Gi').add(quantity(string(self.storage.logBudget))).add(quantity(string(self.storage.logBudget))).add(quantity(string(self.storage.logBudget)))) <= 0",
    message: "autoscaling.maxStorage must be at most 100Gi plus three times storage.logBudget, so 103Gi by default: larger volumes add no capacity",
    is_valid: |new, _| {
        let logs = quantity::units(&new.spec.storage.log_budget).map(|log| log.saturating_mul(3));
        storage(new, |max| {
            logs.is_none_or(|logs| max <= logs.saturating_add(STORAGE_BYTES_MAX))
        })
    },
};

pub const SCALE_DOWN_AFTER: Rule = Rule {
    scope: Scope::Spec,
    field: "spec.autoscaling.scaleDownAfter",
    cel: "!has(self.autoscaling) || !has(self.autoscaling.scaleDownAfter) || (self.autoscaling.scaleDownAfter != '' && self.autoscaling.scaleDownAfter.matches('^([0-9]{1,5}h)?([0-9]{1,5}m)?([0-9]{1,5}s)?$') && duration(self.autoscaling.scaleDownAfter) >= duration('1m') && duration(self.autoscaling.scaleDownAfter) <= duration('8760h'))",
    message: "autoscaling.scaleDownAfter must be a duration from 1m to 8760h, such as 30m or 24h (units: h, m, s)",
    is_valid: |new, _| {
        new.spec.autoscaling.as_ref().is_none_or(|it| {
            it.scale_down_after_seconds()
                .is_some_and(|seconds| (60..=8_760 * 3600).contains(&seconds))
        })
    },
};

#[cfg(test)]
mod tests {
    #[test]
    fn the_highest_limit_is_that_of_the_members() {
        assert_eq!(super::MEMORY_BYTES_MAX, limits::MEMORY_LIMIT_BYTES_MAX);
    }
}
