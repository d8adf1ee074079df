//! Pods that use a store as an app would.

use crate::cluster::store::READY_TIMEOUT;
use crate::release::images;
use crate::tests::security::rbac::TOKEN_DIR;
use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::wait::await_condition;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tokio::time::timeout;

/// Returns a pod that runs the CLI once, with this volume where clients look for their credentials.
pub async fn client_pod(name: &str, arguments: &[&str], volume: Value) -> Result<Value> {
    Ok(json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
        "spec": {
            "automountServiceAccountToken": false,
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 1,
            "securityContext": {
                "runAsNonRoot": true, "runAsUser": 10001, "fsGroup": 10001,
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "containers": [{
                "name": "app", "image": images::product().await?.node.reference, "args": arguments,
                "volumeMounts": [{"name": volume["name"], "mountPath": TOKEN_DIR}],
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
            }],
            "volumes": [volume],
        },
    }))
}

/// Creates a pod. Returns its last phase, and what it has printed.
pub async fn run_to_end(pods: &Api<Pod>, pod: Value) -> Result<(String, String)> {
    let phase = |pod: Option<&Pod>| pod.and_then(|pod| pod.status.as_ref()?.phase.clone());
    let has_ended = |pod: Option<&Pod>| {
        phase(pod).is_some_and(|phase| ["Succeeded", "Failed"].contains(&phase.as_str()))
    };
    let pod = serde_json::from_value(pod)?;
    let name = pods.create(&Default::default(), &pod).await?.name_any();
    let ended = timeout(
        READY_TIMEOUT,
        await_condition(pods.clone(), &name, has_ended),
    )
    .await;
    let ended = ended.with_context(|| format!("the pod {name} did not terminate"))??;
    let reported = pods.logs(&name, &Default::default()).await?;
    Ok((phase(ended.as_ref()).unwrap_or_default(), reported))
}
