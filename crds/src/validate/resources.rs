//! Checks the compute resources that CEL cannot see: `cpu`, which has no type in the schema because it may be a
//! fraction or a string, and entries that the schema does not list.

use std::cmp::Ordering;

use super::Violation;
use crate::cluster::Resources;
use crate::quantity;

/// Resources that CEL rules already compare with their limits.
const HAVE_RULES: [&str; 2] = ["memory", "ephemeral-storage"];
const QUANTITY: &str = "a non-negative quantity, such as 500m, 0.5 or 2Gi";

pub fn violations(resources: &Resources) -> Vec<Violation> {
    let lists = [
        ("requests", &resources.requests),
        ("limits", &resources.limits),
    ];
    let entries = lists
        .into_iter()
        .flat_map(|(list, entries)| entries.iter().map(move |entry| (list, entry)));
    let mut violations: Vec<Violation> = entries
        .filter(|(_, (_, amount))| quantity::units(amount).is_none())
        .map(|(list, (name, _))| {
            let message = format!("resources.{list}: {name} must be {QUANTITY}");
            Violation::new(format!("spec.resources.{list}"), message)
        })
        .collect();
    let above_limit = resources
        .requests
        .keys()
        .filter(|name| !HAVE_RULES.contains(&name.as_str()) && !is_within_limit(resources, name));
    violations.extend(above_limit.map(|name| {
        let message = format!("resources.requests: {name} must not exceed resources.limits");
        Violation::new("spec.resources.requests", message)
    }));
    violations
}

/// True if either the request or the limit is missing.
pub fn is_within_limit(resources: &Resources, name: &str) -> bool {
    let limit = resources.limits.get(name);
    let both = resources.requests.get(name).zip(limit);
    both.is_none_or(|(request, limit)| quantity::compare(request, limit) != Some(Ordering::Greater))
}
