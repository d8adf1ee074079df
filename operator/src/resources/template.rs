//! Renders the parts of a pod that all members and restore tests share.
//!
//! The pod meets the `restricted` pod security standard, with a read-only root. It tolerates lost nodes without limit,
//! because Raft decides whether a member is alive, not a taint.

use crds::TaskStoreCluster;
use crds::cluster::UserIds;
use crds::names::{self, ADMIN_PORT, CLIENT_PORT, HEALTH_PORT, MEMBER_CONTAINER, PEER_PORT};
use k8s_openapi::api::core::v1::PodSpec;
use serde_json::{Value, json};

use super::manifest;
use crate::world::{cluster_name, default_access};

/// The conventional non-root user ID. Any ID but 0 would work.
pub const RUN_AS: i64 = 65_532;
/// How long a member keeps serving after SIGTERM, because the Service still sends clients to it. kube-proxy
/// learns at once that a pod is deleted. A pod that stays and only gets another image leaves the Service
/// through its readiness probe, after `READINESS_FAILURES` seconds. Then kube-proxy waits up to one second
/// for further changes, and one more second is for the delays in between.
pub const SHUTDOWN_DELAY_MS: u64 = 5_000;
const READINESS_FAILURES: i32 = 3;
/// At one probe per second. A member that is replaying a long log still passes them.
const STARTUP_PROBES_MAX: i32 = 120;
const LIVENESS_PERIOD_SECONDS: i32 = 5;
const LIVENESS_FAILURES: i32 = 6;
/// After SIGTERM a member serves for `SHUTDOWN_DELAY_MS`, then transfers leadership and exits within 10 s. The rest is
/// margin for a slow disk.
const GRACE_SECONDS: i64 = 30;

pub fn template(cluster: &TaskStoreCluster) -> PodSpec {
    let (spec, scheduling) = (&cluster.spec, &cluster.spec.scheduling);
    // Kubernetes deletes a pod without these tolerations five minutes after its node is lost.
    let lost = ["not-ready", "unreachable"].map(|state| {
        json!({"key": format!("node.kubernetes.io/{state}"), "operator": "Exists", "effect": "NoExecute"})
    });
    let tolerations = lost.map(manifest).into_iter();
    let run_as = (spec.user_ids == UserIds::Fixed).then_some(RUN_AS);
    let own = manifest(json!({
        "subdomain": names::peer_service(cluster_name(cluster)),
        "serviceAccountName": default_access::service_account(cluster),
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "restartPolicy": "Always",
        "terminationGracePeriodSeconds": GRACE_SECONDS,
        "imagePullSecrets": unless_empty(&spec.image_pull_secrets),
        "containers": [container(cluster)],
        "securityContext": {
            "runAsNonRoot": true,
            "runAsUser": run_as,
            "runAsGroup": run_as,
            "fsGroup": run_as,
            // By default the kubelet changes the group of every file on the volume at each start.
            "fsGroupChangePolicy": "OnRootMismatch",
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    }));
    PodSpec {
        tolerations: Some(tolerations.chain(scheduling.tolerations.clone()).collect()),
        node_selector: unless_empty(&scheduling.node_selector).cloned(),
        affinity: scheduling.affinity.clone(),
        priority_class_name: scheduling.priority_class_name.clone(),
        ..own
    }
}

fn container(cluster: &TaskStoreCluster) -> Value {
    let resources = &cluster.spec.resources;
    json!({
        "name": MEMBER_CONTAINER,
        "imagePullPolicy": cluster.spec.image_pull_policy.as_str(),
        "env": unless_empty(&cluster.spec.env),
        "ports": [
            {"name": "client", "containerPort": CLIENT_PORT},
            {"name": "admin", "containerPort": ADMIN_PORT},
            {"name": "peers", "containerPort": PEER_PORT},
            {"name": "health", "containerPort": HEALTH_PORT},
        ],
        "resources": {"requests": unless_empty(&resources.requests), "limits": unless_empty(&resources.limits)},
        // A founder that waits for `initialize` has started and is alive, but is not Ready.
        "startupProbe": probe("/live", 1, STARTUP_PROBES_MAX),
        "livenessProbe": probe("/live", LIVENESS_PERIOD_SECONDS, LIVENESS_FAILURES),
        "readinessProbe": probe("/ready", 1, READINESS_FAILURES),
        "securityContext": {
            "allowPrivilegeEscalation": false,
            "readOnlyRootFilesystem": true,
            "runAsNonRoot": true,
            "capabilities": {"drop": ["ALL"]},
        },
    })
}

fn probe(path: &str, period_seconds: i32, failures: i32) -> Value {
    json!({
        "httpGet": {"path": path, "port": HEALTH_PORT},
        "periodSeconds": period_seconds,
        "timeoutSeconds": 2,
        "failureThreshold": failures,
    })
}

/// The API server drops empty lists and maps.
fn unless_empty<T: Default + PartialEq>(items: &T) -> Option<&T> {
    (*items != T::default()).then_some(items)
}
