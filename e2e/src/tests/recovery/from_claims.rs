//! A deleted cluster's volumes return under new PVCs, as from snapshots or retained PersistentVolumes. A new cluster
//! with `recovery.fromClaims` must have all tasks.

use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store};
use crate::tests::TestContext;
use crate::tests::support::fixtures::{loaded, small};
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use kube::api::{Api, ListParams, Patch, PatchParams};
use serde_json::json;
use std::time::Instant;

pub const RETAIN: &str = "Retain";

pub async fn rebound_volumes(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let ledger = load.finish().await?;
    let volumes: Api<PersistentVolume> = Api::all(store.kube.clone());
    let mut kept = Vec::new();
    for claim in store.claims().list(&ListParams::default()).await?.items {
        let name = claim.spec.and_then(|spec| spec.volume_name);
        let volume = volumes.get(&name.context("a claim is bound")?).await?;
        reclaim(&volumes, &volume, RETAIN).await?;
        kept.push(volume);
    }
    let delete = ["delete", "taskstorecluster", &store.name, KUBECTL_TIMEOUT];
    test.kubectl(&delete).await?;
    let delete = ["delete", "persistentvolumeclaims", "--all", KUBECTL_TIMEOUT];
    test.kubectl(&delete).await?;

    let mut claims = Vec::new();
    for (number, volume) in kept.iter().enumerate() {
        let claim = format!("came-back-{number}");
        bind_again(&test, &store, &volumes, volume, &claim).await?;
        claims.push(claim);
    }
    let start = Instant::now();
    let names = claims.join(", ");
    let cluster = small(&store.name, 3) + &format!("  recovery: {{ fromClaims: [{names}] }}\n");
    test.apply(&cluster).await?;
    store.ready(3, READY_TIMEOUT).await?;
    test.measure_since("claims_to_ready_seconds", start);
    ledger
        .check(&store.client().await?)
        .await
        .with_context(|| format!("{} tasks of before the deletion", ledger.tasks()))?;
    let mut unused = 0;
    for claim in &claims {
        unused += u32::from(store.is_retired(claim).await?);
    }
    ensure!(unused == 2, "{unused} of the listed PVCs are retired");
    Load::check_serves(&store, "later", 100).await
}

pub async fn reclaim(
    volumes: &Api<PersistentVolume>,
    volume: &PersistentVolume,
    policy: &str,
) -> Result<()> {
    let name = volume.metadata.name.as_deref().context("it has a name")?;
    let change = Patch::Merge(json!({"spec": {"persistentVolumeReclaimPolicy": policy}}));
    volumes
        .patch(name, &PatchParams::default(), &change)
        .await
        .with_context(|| format!("set the reclaim policy of {name}"))?;
    Ok(())
}

/// Reserves a released volume for a PVC, so that another test cannot bind it.
pub async fn reserve(
    test: &TestContext,
    volumes: &Api<PersistentVolume>,
    volume: &PersistentVolume,
    claim: &str,
) -> Result<()> {
    let name = volume.metadata.name.as_deref().context("it has a name")?;
    let reserved = json!({
        "namespace": test.namespace, "name": claim, "uid": null, "resourceVersion": null,
    });
    let reserve = Patch::Merge(json!({"spec": {"claimRef": reserved}}));
    volumes
        .patch(name, &PatchParams::default(), &reserve)
        .await?;
    Ok(())
}

/// Binds a released volume to a new PVC, and restores its reclaim policy so that it is deleted with the namespace.
async fn bind_again(
    test: &TestContext,
    store: &Store,
    volumes: &Api<PersistentVolume>,
    volume: &PersistentVolume,
    claim: &str,
) -> Result<()> {
    let name = volume.metadata.name.as_deref().context("it has a name")?;
    let spec = volume.spec.as_ref().context("it has a spec")?;
    reserve(test, volumes, volume, claim).await?;
    let wanted: PersistentVolumeClaim = serde_json::from_value(json!({
        "metadata": {"name": claim},
        "spec": {
            "accessModes": spec.access_modes,
            "storageClassName": spec.storage_class_name,
            "resources": {"requests": spec.capacity},
            "volumeName": name,
        },
    }))?;
    store.claims().create(&Default::default(), &wanted).await?;
    let bound = [
        "wait",
        "--for=jsonpath={.status.phase}=Bound",
        KUBECTL_TIMEOUT,
    ];
    let claim = format!("persistentvolumeclaim/{claim}");
    test.kubectl(&[&bound[..], &[&claim]].concat()).await?;
    let policy = spec.persistent_volume_reclaim_policy.as_deref();
    reclaim(volumes, volume, policy.unwrap_or(RETAIN)).await
}
