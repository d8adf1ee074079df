//! A store returns as Velero restores it: with its pods, new UIDs, and neither owners nor status. It must ask for
//! `recovery.fromClaims` at once, and then have all tasks, also after a restart.

use super::from_claims::{RETAIN, reclaim, reserve};
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, has_reason};
use crate::tests::TestContext;
use crate::tests::support::fixtures::{loaded, small};
use anyhow::{Context, Result};
use crds::names::label;
use crds::{ConditionType, Reason, TaskStoreCluster};
use k8s_openapi::api::core::v1::PersistentVolume;
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use serde_json::{Value, json};

/// In the order in which they are restored.
const KINDS: &str = "pvc,serviceaccount,secret,service,configmap,pod,pdb";

pub async fn with_pods(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let ledger = load.finish().await?;
    let selector = format!("--selector={}={}", label::CLUSTER, store.name);
    let saved = test.kubectl(&["get", KINDS, &selector, "-o=json"]).await?;
    let saved: Value = serde_json::from_str(&saved)?;
    let volumes: Api<PersistentVolume> = Api::all(store.kube.clone());
    let mut kept = Vec::new();
    for claim in store.claims().list(&ListParams::default()).await? {
        let name = claim.spec.as_ref().and_then(|it| it.volume_name.as_ref());
        let volume = volumes.get(name.context("a PVC is bound")?).await?;
        reclaim(&volumes, &volume, RETAIN).await?;
        kept.push((claim.name_any(), volume));
    }
    let delete = ["delete", "--ignore-not-found", KUBECTL_TIMEOUT];
    for objects in [["taskstorecluster", &store.name], [KINDS, &selector]] {
        test.kubectl(&[&delete[..], &objects].concat()).await?;
    }

    for (claim, volume) in &kept {
        reserve(&test, &volumes, volume, claim).await?;
    }
    let objects = saved["items"].as_array().context("kubectl prints a list")?;
    let objects: Vec<Value> = objects.iter().map(restored).collect();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    test.apply(&list.to_string()).await?;
    test.apply(&small(&store.name, 3)).await?;
    let asks = |cluster: &TaskStoreCluster| {
        has_reason(cluster, ConditionType::Stalled, Reason::VolumesRecreated)
    };
    let asked = "the status asks for a recovery";
    store.until(asked, READY_TIMEOUT, asks).await?;
    for (claim, volume) in &kept {
        // A pod has the name of its PVC, which is bound once the pod is Ready.
        store.pod_ready(claim, READY_TIMEOUT).await?;
        let spec = volume.spec.as_ref();
        let policy = spec.and_then(|it| it.persistent_volume_reclaim_policy.as_deref());
        reclaim(&volumes, volume, policy.unwrap_or(RETAIN)).await?;
    }

    let claims: Vec<&String> = kept.iter().map(|(claim, _)| claim).collect();
    let recover = json!({"recovery": {"fromClaims": claims}});
    let restart = json!({"restartedAt": "2026-01-01T00:00:00Z"});
    for change in [recover, restart] {
        store.patch(&change.to_string()).await?;
        store.healed(3, READY_TIMEOUT).await?;
    }
    ledger.check(&store.client().await?).await
}

/// Drops what Velero does not restore.
pub fn restored(saved: &Value) -> Value {
    let (mut object, meta) = (saved.clone(), &saved["metadata"]);
    object["metadata"] = json!({
        "name": meta["name"], "labels": meta["labels"], "annotations": meta["annotations"],
    });
    if let Some(annotations) = object["metadata"]["annotations"].as_object_mut() {
        annotations.retain(|key, _| !key.starts_with("pv.kubernetes.io/"));
    }
    if let Some(spec) = object.get_mut("spec").and_then(Value::as_object_mut) {
        spec.remove("nodeName");
        if saved["spec"]["clusterIP"] != "None" {
            spec.retain(|key, _| !key.starts_with("clusterIP"));
        }
    }
    if let Some(fields) = object.as_object_mut() {
        fields.remove("status");
    }
    object
}
