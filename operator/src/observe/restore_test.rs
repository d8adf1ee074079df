//! Reads the pod of a restore test, and its result. Only the test's own container counts: an injected sidecar, such as
//! the proxy of a service mesh, can keep the pod Pending or Running indefinitely.

use crds::destination::Lineage;
use crds::names::annotation;
use crds::status::{Drill, DrillOutcome, LogId, Restored};
use crds::time::RestoreUpto;
use crds::time::whole_seconds;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::Deserialize;

use super::app::status_of;
use super::objects::{lifecycle, owner, problem_of};
use crate::resources::annotation_of;
use crate::resources::restore_test::CONTAINER;
use crate::world::backups::interrupted;
use crate::world::{Owner, RestoreTestPod};

/// The container's termination message, written by the `taskstore` binary.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Report {
    Drilled {
        restorable: Facts,
        compared: Option<String>,
        gap: Option<String>,
    },
    /// `is_final` means that a retry would fail the same way.
    Problem {
        #[serde(rename = "words")]
        message: String,
        is_final: bool,
    },
}

#[derive(Deserialize)]
struct Facts {
    #[serde(with = "OfLineage")]
    lineage: Lineage,
    backup: String,
    log_id: LogId,
    wall_time_ms: i64,
    state_hash: String,
    tasks: i64,
}

#[derive(Deserialize)]
#[serde(remote = "Lineage")]
struct OfLineage {
    cluster_id: String,
    incarnation: u16,
}

/// Returns `None` for other pods, and for restore tests of a previous cluster with this name.
pub fn read(pod: &core::Pod, cluster_uid: &str) -> Option<RestoreTestPod> {
    let meta = &pod.metadata;
    let status = pod.status.clone().unwrap_or_default();
    let location = annotation_of(meta, annotation::DRILL_OF)?;
    let shipped_to = annotation_of(meta, annotation::SHIPPED_TO);
    if owner(meta, cluster_uid) != Owner::Ours {
        return None;
    }
    let phase = status.phase.as_deref();
    let state = status_of(&status, CONTAINER).and_then(|known| known.state.as_ref());
    let terminated = state.and_then(|state| state.terminated.as_ref());
    let has_ended = terminated.is_some() || matches!(phase, Some("Succeeded" | "Failed"));
    let has_started = has_ended || state.is_some_and(|state| state.running.is_some());
    let pending = (!has_started).then(|| match problem_of(&status, CONTAINER) {
        Some(problem) => problem.message().to_owned(),
        None => "no reason reported".to_owned(),
    });
    let created = meta.creation_timestamp.as_ref()?;
    Some(RestoreTestPod {
        uid: meta.uid.clone()?,
        created: created.0,
        lifecycle: lifecycle(meta),
        location: location.to_owned(),
        shipped_to: shipped_to.and_then(|to| to.parse().ok()),
        pending,
        end: has_ended.then(|| ended(location, created, terminated, &status)),
    })
}

fn ended(
    location: &str,
    created: &Time,
    ended: Option<&core::ContainerStateTerminated>,
    status: &core::PodStatus,
) -> Drill {
    let at = ended
        .and_then(|it| it.finished_at.as_ref())
        .unwrap_or(created);
    let message = ended.and_then(|ended| ended.message.as_deref());
    let report = message.and_then(|message| serde_json::from_str(message).ok());
    let mut result = interrupted(at.0, location, None);
    match report {
        Some(Report::Drilled {
            restorable,
            compared,
            gap,
        }) => {
            result.outcome = DrillOutcome::Passed;
            result.restorable = Some(restored(restorable));
            (result.compared, result.gap) = (compared, gap);
        }
        Some(Report::Problem { message, is_final }) => {
            result.message = Some(message);
            if is_final {
                result.outcome = DrillOutcome::Failed;
            }
        }
        // Without a report, the container was killed.
        None => {
            // The container of an evicted pod only says `Error`.
            let of_container = ended.and_then(|ended| ended.reason.as_deref());
            let reason = status
                .reason
                .as_deref()
                .or(of_container)
                .unwrap_or("no reason");
            let mut message = format!("the pod was killed: {reason}");
            message.extend(
                status
                    .message
                    .iter()
                    .map(|it| format!(": {:.512}", it.trim())),
            );
            result.message = Some(message);
        }
    }
    result
}

fn restored(facts: Facts) -> Restored {
    Restored {
        parent: facts.lineage,
        backup: facts.backup,
        log_id: facts.log_id,
        restored_to: whole_seconds(facts.wall_time_ms),
        state_hash: facts.state_hash,
        tasks: facts.tasks,
        claimed: false,
        lossless: false,
        had_access_rules: false,
        namespaces: None,
        upto: RestoreUpto::default(),
        restore: None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn seen(phase: &str, states: &[(&str, &Value)]) -> RestoreTestPod {
        let statuses = states
            .iter()
            .map(|(name, state)| json!({"name": name, "state": state}));
        let pod = json!({
            "metadata": {
                "uid": "u", "creationTimestamp": "2026-01-31T11:00:00Z",
                "annotations": {annotation::DRILL_OF: "about"},
                "ownerReferences": [{
                    "apiVersion": "", "kind": "", "name": "", "uid": "c-uid", "controller": true,
                }],
            },
            "status": {"phase": phase, "containerStatuses": Vec::from_iter(statuses)},
        });
        let pod = serde_json::from_value(pod).expect("a pod");
        assert_eq!(read(&pod, "another"), None, "an earlier cluster's");
        read(&pod, "c-uid").expect("a restore test")
    }

    fn terminated(reason: &str, message: Option<&str>) -> Value {
        json!({"terminated": {
            "exitCode": 1, "reason": reason, "message": message, "finishedAt": "2026-01-31T12:00:00Z",
        }})
    }

    fn end_of(reason: &str, message: Option<&str>) -> Drill {
        let pod = seen("Failed", &[(CONTAINER, &terminated(reason, message))]);
        pod.end.expect("it has ended")
    }

    #[test]
    fn an_eviction_is_reported_with_the_pods_reason() {
        let pod = json!({
            "metadata": {
                "uid": "u", "creationTimestamp": "2026-01-31T11:00:00Z", "annotations": {annotation::DRILL_OF: "about"},
                "ownerReferences": [{"apiVersion": "", "kind": "", "name": "", "uid": "c-uid", "controller": true}],
            },
            "status": {
                "phase": "Failed", "reason": "Evicted", "message": "It uses too much ephemeral storage. ",
                "containerStatuses": [{"name": CONTAINER, "state": terminated("Error", None)}],
            },
        });
        let end = read(&serde_json::from_value(pod).unwrap(), "c-uid")
            .unwrap()
            .end
            .unwrap();
        assert_eq!(
            end.message.unwrap(),
            "the pod was killed: Evicted: It uses too much ephemeral storage."
        );
    }

    #[test]
    fn an_injected_sidecar_changes_nothing() {
        let report = r#"{"problem": {"words": "a is damaged", "is_final": true}}"#;
        let (done, exited) = (
            terminated("Error", Some(report)),
            terminated("Completed", None),
        );
        let running = json!({"running": {}});
        let waiting = json!({"waiting": {"reason": "ErrImagePull"}});
        let result = Some(end_of("Error", Some(report)));
        for (phase, proxy, own, end, pending) in [
            ("Running", &running, &done, &result, None),
            ("Pending", &waiting, &done, &result, None),
            ("Failed", &exited, &done, &result, None),
            ("Running", &exited, &running, &None, None),
            ("Pending", &waiting, &running, &None, None),
            ("Pending", &running, &waiting, &None, Some("ErrImagePull")),
        ] {
            let pod = seen(phase, &[("a-proxy", proxy), (CONTAINER, own)]);
            assert_eq!(
                (&pod.end, pod.pending.as_deref()),
                (end, pending),
                "{proxy} {own}"
            );
        }
    }

    #[test]
    fn the_result_comes_from_the_termination_message_or_reason() {
        let passed = r#"{"drilled": {"restorable": {"lineage": {"cluster_id": "c", "incarnation": 2},
            "backup": "b-2", "log_id": {"term": 3, "index": 9}, "wall_time_ms": 1769860800123,
            "state_hash": "5a", "tasks": 4}, "compared": "b-1", "gap": null}}"#;
        let passed = end_of("Completed", Some(passed));
        assert_eq!(
            (passed.outcome, passed.compared.as_deref()),
            (DrillOutcome::Passed, Some("b-1"))
        );
        let restorable = passed.restorable.expect("it has passed");
        assert_eq!((restorable.tasks, restorable.log_id.index), (4, 9));
        assert_eq!(
            restorable.restored_to.0.subsec_nanosecond(),
            0,
            "as it is written"
        );
        let problem = |is_final: bool| {
            let reported = json!({"problem": {"words": "a is damaged", "is_final": is_final}});
            end_of("Error", Some(&reported.to_string()))
        };
        assert_eq!(problem(true).message.as_deref(), Some("a is damaged"));
        assert_eq!(problem(true).outcome, DrillOutcome::Failed);
        assert_eq!(problem(false).outcome, DrillOutcome::Interrupted);
        let killed = end_of("OOMKilled", None);
        assert_eq!(killed.outcome, DrillOutcome::Interrupted);
        let message = killed.message.expect("why");
        assert!(message.contains("OOMKilled"), "{message}");
    }
}
