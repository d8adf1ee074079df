//! Evaluates a pod's node selector and required node affinity, as the scheduler does.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, PodSpec,
};

type Labels = BTreeMap<String, String>;

/// Whether the pod selects the node with this name and these labels.
pub fn matches(pod: &PodSpec, name: &str, labels: &Labels) -> bool {
    let mut selector = pod.node_selector.iter().flatten();
    selector.all(|(key, value)| labels.get(key) == Some(value))
        && required(pod).is_none_or(|required| {
            let mut terms = required.node_selector_terms.iter();
            terms.any(|term| meets(term, name, labels))
        })
}

/// Whether every node that `pod` selects is certain to be selected by `other` too.
pub fn implies(pod: &PodSpec, other: &PodSpec) -> bool {
    let value_of = |key: &String| pod.node_selector.as_ref()?.get(key);
    let mut selector = other.node_selector.iter().flatten();
    selector.all(|(key, value)| value_of(key) == Some(value))
        && required(other).is_none_or(|other| {
            let is_allowed = |term| other.node_selector_terms.contains(term);
            required(pod).is_some_and(|own| own.node_selector_terms.iter().all(is_allowed))
        })
}

fn required(pod: &PodSpec) -> Option<&NodeSelector> {
    let affinity = pod.affinity.as_ref()?.node_affinity.as_ref()?;
    affinity
        .required_during_scheduling_ignored_during_execution
        .as_ref()
}

fn meets(term: &NodeSelectorTerm, name: &str, labels: &Labels) -> bool {
    let of_labels = term.match_expressions.iter().flatten();
    let of_labels = of_labels.map(|it| (it, labels.get(&it.key).map(String::as_str)));
    // The only supported field is the node's name.
    let of_fields = term.match_fields.iter().flatten();
    let of_fields = of_fields.map(|it| (it, Some(name)));
    let mut all = of_labels.chain(of_fields).peekable();
    all.peek().is_some() && all.all(|(requirement, value)| is_met(requirement, value))
}

fn is_met(requirement: &NodeSelectorRequirement, value: Option<&str>) -> bool {
    let values = requirement.values.as_deref().unwrap_or_default();
    let is_one_of = value.is_some_and(|value| values.iter().any(|one| one == value));
    let number = |text: &str| text.parse::<i64>().ok();
    let threshold = values.first().and_then(|threshold| number(threshold));
    let numbers = value.and_then(number).zip(threshold);
    match requirement.operator.as_str() {
        "In" => is_one_of,
        "NotIn" => !is_one_of,
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        "Gt" => numbers.is_some_and(|(value, threshold)| value > threshold),
        "Lt" => numbers.is_some_and(|(value, threshold)| value < threshold),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::observe::ClusterObject;

    /// Returns a pod that may run in any of these zones, as the cache keeps it.
    fn pod(selector: Value, zones: &[&str]) -> PodSpec {
        let term = |zone| json!({"matchExpressions": [{"key": "zone", "operator": "In", "values": [zone]}]});
        let terms = Vec::from_iter(zones.iter().map(term));
        let required = (!terms.is_empty()).then(|| json!({"nodeSelectorTerms": terms}));
        let affinity =
            json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}});
        let pod =
            json!({"spec": {"containers": [], "nodeSelector": selector, "affinity": affinity}});
        let mut pod: k8s_openapi::api::core::v1::Pod = serde_json::from_value(pod).unwrap();
        pod.strip();
        pod.spec.unwrap()
    }

    #[test]
    fn only_equal_or_looser_rules_are_implied() {
        let running = pod(json!({"pool": "db", "os": "linux"}), &["a", "b"]);
        for (selector, zones, expected) in [
            (json!({}), &[][..], true),
            (json!({"pool": "db"}), &["a", "b", "c"], true),
            (json!({"pool": "web"}), &[], false),
            (json!({"disk": "ssd"}), &[], false),
            (json!({}), &["a"], false),
        ] {
            let wanted = pod(selector, zones);
            assert_eq!(implies(&running, &wanted), expected, "{wanted:?}");
        }
        assert!(!implies(&pod(json!({}), &[]), &pod(json!({}), &["a"])));
    }
}
