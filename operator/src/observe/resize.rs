//! Reads the progress of an in-place resize from a pod's status.

use crds::quantity;
use k8s_openapi::api::core::v1::{Container, ContainerStatus, PodCondition, ResourceRequirements};

use crate::world::Resize;

pub const CONDITIONS: [&str; 2] = ["PodResizePending", "PodResizeInProgress"];

/// Returns the memory request and limit in bytes.
pub fn memory(resources: Option<&ResourceRequirements>) -> (Option<u64>, Option<u64>) {
    let lists = resources.map_or([None; 2], |it| [it.requests.as_ref(), it.limits.as_ref()]);
    lists
        .map(|list| quantity::units(list?.get("memory")?))
        .into()
}

/// A kubelet that cannot resize reports no resources, and its containers have those of the spec.
pub fn read(
    container: &Container,
    status: Option<&ContainerStatus>,
    conditions: &[PodCondition],
) -> Resize {
    let wanted = memory(container.resources.as_ref());
    let actual = memory(status.and_then(|it| it.resources.as_ref()));
    // cgroups round a limit down to whole pages, which have up to 64 KiB.
    let mut pairs = [actual.0.zip(wanted.0), actual.1.zip(wanted.1)]
        .into_iter()
        .flatten();
    if pairs.all(|(actual, wanted)| actual.abs_diff(wanted) < 64 << 10) {
        return Resize::Done;
    }
    let mut own = conditions
        .iter()
        .filter(|it| CONDITIONS.contains(&it.type_.as_str()) && it.status == "True");
    let problem = own.find_map(|it| {
        let message = it.message.clone().unwrap_or_default();
        match it.reason.as_deref()? {
            "Infeasible" => Some(Resize::Infeasible(message)),
            "Deferred" | "Error" => {
                let since = it.last_transition_time.as_ref()?.0;
                Some(Resize::Deferred { since, message })
            }
            _ => None,
        }
    });
    problem.unwrap_or(Resize::InProgress)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::fixtures;
    use crate::observe::{ClusterObject, objects};
    use crate::world::Resize;

    #[test]
    fn a_resize_is_not_done_while_the_node_refuses_the_request() {
        let with = |request| json!({"name": "c", "resources": {"requests": {"memory": request}, "limits": {"memory": "4Gi"}}});
        let container = serde_json::from_value(with("4Gi")).unwrap();
        let condition =
            json!({"type": "PodResizePending", "status": "True", "reason": "Infeasible"});
        let conditions = [serde_json::from_value(condition).unwrap()];
        for (request, expected) in [
            ("512Mi", Resize::Infeasible(String::new())),
            ("4Gi", Resize::Done),
        ] {
            let status = serde_json::from_value(with(request)).unwrap();
            assert_eq!(
                super::read(&container, Some(&status), &conditions),
                expected
            );
        }
    }

    #[test]
    fn a_cached_pod_shows_how_far_its_resize_is() {
        let resize = |limit: Value, reason: &str| {
            let mut pod = fixtures::pod(&fixtures::cluster(
                json!({"resources": {"limits": {"memory": "2G"}}}),
            ));
            let condition = json!({
                "type": "PodResizePending", "status": "True", "reason": reason, "message": "no room",
                "lastTransitionTime": "1970-01-01T00:00:00Z",
            });
            let resources = (!limit.is_null()).then(|| json!({"limits": {"memory": limit}}));
            let container = json!({"name": "taskstore", "resources": resources});
            pod.status = serde_json::from_value(
                json!({"conditions": [condition], "containerStatuses": [container]}),
            )
            .unwrap();
            pod.strip();
            objects::pod(&pod, "uid").unwrap().resize
        };
        let (since, message) = (jiff::Timestamp::UNIX_EPOCH, "no room".to_owned());
        assert_eq!(resize(json!(null), ""), Resize::Done);
        assert_eq!(resize(json!("1999998976"), "Deferred"), Resize::Done);
        assert_eq!(resize(json!("1G"), ""), Resize::InProgress);
        assert_eq!(
            resize(json!("1G"), "Infeasible"),
            Resize::Infeasible(message.clone())
        );
        assert_eq!(
            resize(json!("1G"), "Deferred"),
            Resize::Deferred { since, message }
        );
    }
}
