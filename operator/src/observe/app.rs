//! Reads the app containers of a pod in sidecar mode, and separates the member's readiness from theirs.

use crds::names::{MEMBER_CONTAINER, annotation};
use k8s_openapi::api::core::v1::{
    ContainerState, ContainerStatus, PodCondition, PodSpec, PodStatus,
};

use crate::resources::sidecar::{is_sidecar, token_audience};
use crate::world::App;

/// Reasons for a pod that is unready because of its containers or readiness gates. On an unreachable node the condition
/// has no reason.
const OF_CONTAINERS: [&str; 2] = ["ContainersNotReady", "ReadinessGatesNotReady"];
const STARTING: [&str; 2] = ["ContainerCreating", "PodInitializing"];
const OUT_OF_MEMORY: &str = "the container ran out of memory; raise its memory limit";

/// Returns the kubelet's status of one container, whether it is an init container or not.
pub fn status_of<'a>(status: &'a PodStatus, container: &str) -> Option<&'a ContainerStatus> {
    let init = status.init_container_statuses.iter().flatten();
    init.chain(status.container_statuses.iter().flatten())
        .find(|known| known.name == container)
}

pub fn is_sidecar_mode(spec: &PodSpec) -> bool {
    let mut init = spec.init_containers.iter().flatten();
    init.any(|container| container.name == MEMBER_CONTAINER)
}

/// Whether the member is Ready, regardless of the app containers. If the pod is unready for any other reason, its node
/// is unreachable and the container status is stale.
pub fn is_member_ready(member: Option<&ContainerStatus>, pod: Option<&PodCondition>) -> bool {
    let is_ready = member.is_some_and(|member| member.ready);
    let is_node_reachable = pod.is_some_and(|pod| {
        let reason = pod.reason.as_deref().unwrap_or_default();
        pod.status == "True" || OF_CONTAINERS.contains(&reason)
    });
    is_ready && is_node_reachable
}

/// Returns why a container does not run, as a reason and a message. A crash loop is reported by its cause, if the
/// kubelet knows one.
pub fn waits_for(container: &ContainerStatus) -> Option<(&str, Option<&str>)> {
    let state = container.state.as_ref()?;
    let Some(waiting) = &state.waiting else {
        return cause_of_exit(state);
    };
    let reason = waiting.reason.as_deref().unwrap_or_default();
    if reason == "CrashLoopBackOff"
        && let Some(cause) = container.last_state.as_ref().and_then(cause_of_exit)
    {
        return Some(cause);
    }
    (!STARTING.contains(&reason)).then_some((reason, waiting.message.as_deref()))
}

/// Returns why a container was killed or never started. `None` if it exited by itself, or has not exited.
fn cause_of_exit(state: &ContainerState) -> Option<(&str, Option<&str>)> {
    let exit = state.terminated.as_ref()?;
    match exit.reason.as_deref()? {
        reason @ "OOMKilled" => Some((reason, Some(OUT_OF_MEMORY))),
        reason @ "StartError" => Some((reason, exit.message.as_deref())),
        _ => None,
    }
}

pub fn app(
    spec: &PodSpec,
    status: &PodStatus,
    annotation_value: impl Fn(&str) -> Option<String>,
) -> Option<App> {
    if !is_sidecar_mode(spec) {
        return None;
    }
    let images = annotation_value(annotation::APP_IMAGES);
    let images = images.and_then(|images| serde_json::from_str(&images).ok());
    let replaced = annotation_value(annotation::REPLACED_APP_CONTAINERS);
    let is_replaced = |id: &str| {
        let mut replaced = replaced.iter().flat_map(|ids| ids.split(','));
        replaced.any(|replaced| replaced == id)
    };
    let init = spec.init_containers.iter().flatten();
    let sidecars = init.filter(|known| is_sidecar(known) && known.name != MEMBER_CONTAINER);
    let mut app = App {
        images: images.unwrap_or_default(),
        audience: token_audience(spec).cloned(),
        account: spec.service_account_name.clone(),
        ..App::default()
    };
    for container in sidecars.chain(&spec.containers) {
        let known = status_of(status, &container.name);
        let id = known.and_then(|known| known.container_id.as_deref());
        if let Some(id) = id {
            app.containers.insert(container.name.clone(), id.to_owned());
        }
        let problem = problem(known, id.is_some_and(is_replaced));
        let problem = problem.map(|message| format!("{} {message}", container.name));
        app.problem = app.problem.or(problem);
    }
    Some(app)
}

fn problem(container: Option<&ContainerStatus>, is_replaced: bool) -> Option<String> {
    match container {
        None => Some("has not started".into()),
        // The kubelet reports the old container's id until a new one has started.
        Some(known) => match waits_for(known) {
            // Omit the kubelet's message: it contains the back-off time and would keep changing the status.
            Some((reason, _)) => Some(format!("is not Ready: {reason}")),
            None if is_replaced => Some("still runs the previous image".into()),
            None => (!known.ready).then(|| "is not Ready".into()),
        },
    }
}

#[cfg(test)]
mod tests {
    use crate::observe::{ClusterObject, objects};
    use crate::world::{Pod, PodPhase, PodProblem};
    use serde_json::{Value, json};

    /// Returns a pod with a member and an app that have the given statuses.
    fn seen(phase: &str, member: Value, app: Value, ready: Value) -> Pod {
        let pod = json!({
            "metadata": {
                "name": "demo-1-1", "uid": "u", "resourceVersion": "1",
                "labels": {"taskstore.dev/cluster-id": "c", "taskstore.dev/member-id": "4294967297"},
                "annotations": {
                    "taskstore.dev/app-images": "{\"app\":\"app:1\"}",
                    "taskstore.dev/replaced-app-containers": "gone,old",
                },
            },
            "spec": {
                "initContainers": [
                    {"name": "taskstore", "image": "taskstore:1", "restartPolicy": "Always", "args": ["--inspect"]},
                    {"name": "once", "image": "app:1"},
                ],
                "containers": [{"name": "app", "image": "app:1"}],
            },
            "status": {
                "phase": phase,
                "initContainerStatuses": [member],
                "containerStatuses": [app],
                "conditions": [ready],
            },
        });
        let mut pod: k8s_openapi::api::core::v1::Pod = serde_json::from_value(pod).unwrap();
        pod.strip();
        objects::pod(&pod, "uid").unwrap()
    }

    fn container(name: &str, is_ready: bool, id: &str, state: Value) -> Value {
        json!({
            "name": name, "ready": is_ready, "containerID": id, "state": state,
            "image": "", "imageID": "", "restartCount": 0,
        })
    }

    fn waiting(reason: &str) -> Value {
        json!({"waiting": {"reason": reason, "message": "back-off 10s"}})
    }

    fn running(name: &str, id: &str) -> Value {
        container(name, true, id, json!({"running": {}}))
    }

    /// Returns the condition of a pod that is not Ready because of its containers.
    fn unready() -> Value {
        json!({"type": "Ready", "status": "False", "reason": "ContainersNotReady"})
    }

    #[test]
    fn a_failing_app_does_not_affect_its_member() {
        for (phase, app, message) in [
            (
                "Running",
                waiting("CrashLoopBackOff"),
                "app is not Ready: CrashLoopBackOff",
            ),
            // An app that has never run keeps the whole pod Pending.
            (
                "Pending",
                waiting("ImagePullBackOff"),
                "app is not Ready: ImagePullBackOff",
            ),
            ("Pending", waiting("PodInitializing"), "app is not Ready"),
        ] {
            let app = container("app", false, "a", app);
            let pod = seen(phase, running("taskstore", "m"), app, unready());
            assert!(pod.ready && pod.runs(), "{message}");
            assert_eq!(pod.container.as_deref(), Some("m"));
            assert_eq!(pod.problem, None);
            let app = pod.app.unwrap();
            assert_eq!(app.problem.as_deref(), Some(message));
            assert_eq!(app.images["app"], "app:1");
            assert_eq!(app.containers["app"], "a");
        }
    }

    #[test]
    fn a_new_image_that_cannot_be_pulled_is_reported_as_such() {
        let app = container("app", false, "old", waiting("ErrImagePull"));
        let pod = seen("Running", running("taskstore", "m"), app, unready());
        assert_eq!(pod.app_problem().unwrap(), "app is not Ready: ErrImagePull");
    }

    #[test]
    fn a_failing_member_is_reported_even_if_the_app_is_ready() {
        let app = || running("app", "a");
        let broken = container("taskstore", false, "m", waiting("CrashLoopBackOff"));
        let pod = seen("Running", broken, app(), unready());
        let message = PodProblem::Container("CrashLoopBackOff: back-off 10s".into());
        assert_eq!(
            (pod.ready, pod.runs(), pod.problem),
            (false, false, Some(message))
        );
        let starting = container("taskstore", false, "", waiting("PodInitializing"));
        let pod = seen("Pending", starting, app(), unready());
        assert_eq!((pod.phase, pod.problem), (PodPhase::Pending, None));
    }

    #[test]
    fn a_crash_loop_is_reported_by_its_cause() {
        let exit = |reason| json!({"terminated": {"exitCode": 137, "reason": reason, "message": "no such file"}});
        let (looping, oom) = (waiting("CrashLoopBackOff"), exit("OOMKilled"));
        let no_memory = "OOMKilled: the container ran out of memory; raise its memory limit";
        for (state, last, expected) in [
            (&looping, &oom, Some(no_memory)),
            (&oom, &Value::Null, Some(no_memory)),
            (
                &looping,
                &exit("StartError"),
                Some("StartError: no such file"),
            ),
            (
                &looping,
                &exit("Error"),
                Some("CrashLoopBackOff: back-off 10s"),
            ),
            (
                &waiting("ErrImagePull"),
                &oom,
                Some("ErrImagePull: back-off 10s"),
            ),
            (&json!({"running": {}}), &oom, None),
            (&exit("Completed"), &oom, None),
        ] {
            let mut member = container("taskstore", false, "m", state.clone());
            member["lastState"] = last.clone();
            let pod = seen("Running", member, running("app", "a"), unready());
            let problem = pod.problem.as_ref().map(PodProblem::message);
            assert_eq!(problem, expected, "{state} after {last}");
        }
    }

    #[test]
    fn a_member_on_an_unreachable_node_is_not_ready() {
        let (member, app) = (running("taskstore", "m"), running("app", "a"));
        let lost = json!({"type": "Ready", "status": "False"});
        assert!(!seen("Running", member.clone(), app.clone(), lost).ready);
        let well = json!({"type": "Ready", "status": "True"});
        let pod = seen("Running", member, app, well);
        assert!(pod.ready);
        assert_eq!(pod.app.unwrap().problem, None);
    }

    #[test]
    fn an_app_container_awaiting_its_new_image_is_not_ready() {
        let well = json!({"type": "Ready", "status": "True"});
        let (member, old) = (running("taskstore", "m"), running("app", "old"));
        let app = seen("Running", member, old, well).app.unwrap();
        let message = "app still runs the previous image";
        assert_eq!(app.problem.as_deref(), Some(message));
    }
}
