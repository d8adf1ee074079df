//! Checks what the schema cannot say about `spec.quotas`: the patterns of all entries together, and the amounts.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::Violation;
use crate::capacity::{QUOTA_PATTERNS_MAX, Quota};
use crate::quantity;

pub fn violations(quotas: &[Quota]) -> Vec<Violation> {
    let mut violations = Vec::new();
    let count: usize = quotas.iter().map(|quota| quota.namespaces.len()).sum();
    if count > QUOTA_PATTERNS_MAX {
        let message = format!(
            "has {count} namespace patterns, but at most {QUOTA_PATTERNS_MAX} are allowed; use prefixes such as team-*"
        );
        violations.push(Violation::new("spec.quotas", message));
    }
    let mut seen = BTreeSet::new();
    for (index, quota) in quotas.iter().enumerate() {
        let field = |name| format!("spec.quotas[{index}].{name}");
        for pattern in quota.namespaces.iter().filter(|it| !seen.insert(*it)) {
            let message = format!(
                "{pattern} is listed more than once; set its memory and storage in one entry"
            );
            violations.push(Violation::new(field("namespaces"), message));
        }
        for (name, amount) in [("memory", &quota.memory), ("storage", &quota.storage)] {
            if let Some(Quantity(text)) = amount.as_ref().filter(|it| !is_at_least_a_byte(it)) {
                let message = format!(
                    "must be at least one byte, such as 32Mi, but is {text}; omit the field for no quota"
                );
                violations.push(Violation::new(field(name), message));
            }
        }
    }
    violations
}

/// Catches `32m`, a common typo that means 0.032 bytes.
fn is_at_least_a_byte(amount: &Quantity) -> bool {
    quantity::compare(amount, &Quantity("1".into())).is_some_and(|order| order.is_ge())
}
