//! `spec.quotas` and `status.capacity`.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::names::MemberId;

/// Namespace patterns in all quotas together.
pub const QUOTA_PATTERNS_MAX: usize = 256;
/// A namespace name, a prefix that ends in `*`, or `*` alone.
pub const QUOTA_PATTERN: &str = "^([*]|[0-9A-Za-z_][0-9A-Za-z._-]{0,62}[*]?)$";

/// Limits each matching namespace separately. It reserves nothing, and history does not count against it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Quota {
    /// Store namespaces (not Kubernetes namespaces). A trailing `*` matches any suffix. Required. Mutable.
    #[schemars(
        length(min = 1, max = QUOTA_PATTERNS_MAX),
        inner(length(max = 64), regex(pattern = QUOTA_PATTERN))
    )]
    pub namespaces: Vec<String>,

    /// Memory that each namespace may use, such as 32Mi. It must not be 0. Defaults to no quota. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<Quantity>,

    /// Storage that each namespace may use, including payloads, such as 256Mi. It must not be 0. Defaults to no quota.
    /// Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<Quantity>,
}

/// The store's budgets and their use.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CapacityStatus {
    /// The memory budget, which follows from `spec.resources.limits.memory`.
    pub memory: BudgetStatus,
    /// The storage budget, which follows from the size of the volumes.
    pub storage: BudgetStatus,
    /// Finished tasks, error texts and tombstones. They count against both budgets, and are evicted when space is
    /// needed.
    pub history: Quantity,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BudgetStatus {
    /// The lowest budget among the voters.
    pub budget: Quantity,
    /// How much of the budget is in use, excluding history.
    pub used: Quantity,
    /// ID of the voter that sets the budget.
    pub member: MemberId,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_a_name_or_a_prefix() {
        let regex = regex::Regex::new(QUOTA_PATTERN).expect("a regular expression");
        let longest = "n".repeat(limits::NAME_CHARS_MAX);
        for text in ["*", "billing", "eu-*", &longest, &format!("{longest}*")] {
            assert!(regex.is_match(text), "{text:?}");
        }
        for text in ["", "**", "*-eu", "e*u", "-a", "a b", &format!("{longest}n")] {
            assert!(!regex.is_match(text), "{text:?}");
        }
    }
}
