//! Checks whether updated pods fit into a ResourceQuota once they replace the running ones.
//!
//! The operator may not read quotas, but a rejection includes their numbers. So a dry run requests the resources of all
//! members in one pod, and the usage of the running pods is subtracted from the result.

use crds::quantity::nano;
use k8s_openapi::api::core::v1::{Container, Pod};

use super::sidecar::is_sidecar;

pub const EXCEEDED: &str = "exceeded quota";

/// Returns a pod that takes as much of a quota as `count` of this one.
pub fn times(mut pod: Pod, count: usize) -> Pod {
    let running: Vec<Container> = running(&pod).cloned().collect();
    let copies = (1..count).flat_map(|_| running.clone()).enumerate();
    let copies = copies.map(|(number, container)| Container {
        name: format!("taskstore-copy-{number}"),
        ports: None,
        restart_policy: None,
        ..container
    });
    pod.spec.get_or_insert_default().containers.extend(copies);
    pod
}

/// Whether the rejected request exceeds the quota even after these pods are gone. The message looks like `exceeded
/// quota: team, requested: requests.memory=9Gi, used: requests.memory=3Gi, limited: requests.memory=4Gi`.
pub fn is_too_much(rejection: &str, replaced: &[Pod]) -> bool {
    let amounts = |title: &str| {
        let mut parts = rejection.split(", ");
        let list = parts.find_map(|part| part.strip_prefix(title));
        let list = list.unwrap_or_default().split(',');
        list.filter_map(|one| one.split_once('='))
    };
    let amount = |title, resource| nano(amounts(title).find(|(name, _)| *name == resource)?.1);
    let exceeds = |resource| {
        let freed: i128 = replaced.iter().map(|pod| taken(pod, resource)).sum();
        let more = amount("requested: ", resource)? - freed;
        Some(more > 0 && amount("used: ", resource)? + more > amount("limited: ", resource)?)
    };
    // The number of pods stays the same.
    let mut resources = amounts("requested: ").filter(|(name, _)| !name.ends_with("pods"));
    resources.any(|(resource, _)| exceeds(resource) == Some(true))
}

/// Returns how much a pod takes of a quota's resource, like `limits.cpu`, in billionths.
fn taken(pod: &Pod, resource: &str) -> i128 {
    let of = |container: &Container| {
        let resources = container.resources.as_ref()?;
        let (amounts, name) = match resource.strip_prefix("limits.") {
            Some(name) => (&resources.limits, name),
            None => (
                &resources.requests,
                resource.trim_start_matches("requests."),
            ),
        };
        nano(&amounts.as_ref()?.get(name)?.0)
    };
    // Regular init containers run before the others, so the larger of the two applies.
    let together = running(pod).filter_map(of).sum();
    init(pod).filter_map(of).fold(together, i128::max)
}

fn running(pod: &Pod) -> impl Iterator<Item = &Container> {
    let plain = pod.spec.iter().flat_map(|spec| &spec.containers);
    plain.chain(init(pod).filter(|container| is_sidecar(container)))
}

fn init(pod: &Pod) -> impl Iterator<Item = &Container> {
    let lists = pod.spec.iter().flat_map(|spec| &spec.init_containers);
    lists.flatten()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures::{cluster, pod};

    #[test]
    fn the_usage_of_replaced_pods_is_subtracted() {
        let resources = json!({"requests": {"cpu": "500m"}, "limits": {"memory": "1Gi"}});
        let app =
            json!({"name": "app", "image": "app:1", "resources": {"requests": {"cpu": "100m"}}});
        let spec = json!({"resources": resources, "template": {"spec": {"containers": [app]}}});
        let one = pod(&cluster(spec));
        assert_eq!(taken(&times(one.clone(), 3), "cpu"), nano("1800m").unwrap());
        let running = vec![one; 3];
        for (requested, used, limited, is_rejected) in [
            (
                "requests.cpu=2",
                "requests.cpu=1800m",
                "requests.cpu=2",
                false,
            ),
            ("cpu=2100m", "cpu=1800m", "cpu=2", true),
            ("count/pods=1", "count/pods=3", "count/pods=3", false),
            // Somebody has lowered the quota, and the spec asks for less than before.
            ("cpu=1500m", "cpu=1800m", "cpu=1", false),
            (
                "limits.memory=6Gi,pods=1",
                "limits.memory=3Gi,pods=3",
                "limits.memory=5Gi,pods=3",
                true,
            ),
        ] {
            let message = format!(
                "exceeded quota: team, requested: {requested}, used: {used}, limited: {limited}"
            );
            assert_eq!(is_too_much(&message, &running), is_rejected, "{message}");
        }
    }
}
