//! Volumes are expanded online if their storage class allows it. Otherwise a condition reports that.

use crate::cluster::store::{READY_TIMEOUT, has_reason, restarts};
use crate::demo::growth;
use crate::tests::TestContext;
use crate::tests::support::fixtures::on_class;
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use crds::{ConditionType, Reason, TaskStoreCluster, quantity};
use kube::api::ListParams;
use serde_json::json;
use std::time::Duration;
use taskstore_api::v1;

const SIZE: &str = "2Gi";
const GROW: &str = r#"{"storage": {"size": "2Gi"}}"#;

pub async fn online(test: TestContext) -> Result<()> {
    let store = test.store("store").await?;
    test.apply(&on_class(&store.name, 3, "local-sized")).await?;
    store.ready(3, READY_TIMEOUT).await?;
    let load = Load::start(&store, "load").await?;
    store.patch(GROW).await?;
    let is_grown = |cluster: &TaskStoreCluster| {
        let status = cluster.status.as_ref();
        status.and_then(|status| status.observed_generation) == cluster.metadata.generation
            && has_reason(cluster, ConditionType::Progressing, Reason::Settled)
            && storage_budget_mib(cluster) > 800
    };
    store
        .until("volumes have grown", READY_TIMEOUT, is_grown)
        .await?;
    for claim in store.claims().list(&ListParams::default()).await?.items {
        let size = claim
            .status
            .and_then(|status| status.capacity?.remove("storage"));
        let size = size.context("a claim has a capacity")?;
        ensure!(size.0 == SIZE, "a volume has {}", size.0);
    }
    load.await_creates(50).await?;
    load.finish().await?;

    let fixed = test.store("fixed").await?;
    test.apply(&on_class(&fixed.name, 1, "local-fixed")).await?;
    fixed.ready(1, READY_TIMEOUT).await?;
    fixed.patch(GROW).await?;
    let refused = |cluster: &TaskStoreCluster| {
        has_reason(
            cluster,
            ConditionType::Degraded,
            Reason::VolumeGrowthRefused,
        )
    };
    fixed
        .until(
            "a condition reports the rejected expansion",
            READY_TIMEOUT,
            refused,
        )
        .await
        .map(drop)
}

/// With the default volume and log, a backlog grows at the manual's rate until it would have filled the first volume.
pub async fn automatic(test: TestContext) -> Result<()> {
    let store = test.store("store").await?;
    let spec = json!({"replicas": 1, "storage": {"className": "local-sized"}, "autoscaling": {"maxStorage": "20Gi"}});
    let manifest = json!({
        "apiVersion": "taskstore.dev/v1alpha1", "kind": "TaskStoreCluster", "metadata": {"name": store.name}, "spec": spec,
    });
    test.apply(&manifest.to_string()).await?;
    store.ready(1, READY_TIMEOUT).await?;
    let has_budget = |cluster: &TaskStoreCluster| storage_budget_mib(cluster) > 0;
    let budget_mib = storage_budget_mib(
        &store
            .until("there is a budget", READY_TIMEOUT, has_budget)
            .await?,
    );
    let (queue, before) = (growth::queue(&store).await?, store.pods().await?.remove(0));
    let task = v1::NewTask {
        payload: vec![1; 1 << 20].into(),
        ..Default::default()
    };
    let mib_per_minute = budget_mib * growth::BUDGET_PERCENT_PER_MINUTE / 100;
    let mut ticks = tokio::time::interval(Duration::from_millis(60_000 / mib_per_minute));
    for mib in 0..budget_mib * 9 / 10 {
        if mib * 100 < budget_mib * growth::PACED_FROM_PERCENT {
            ticks.reset_immediately();
        }
        ticks.tick().await;
        queue
            .create(vec![task.clone()])
            .await
            .with_context(|| format!("after {mib} MiB"))?;
    }
    let after = store.pods().await?.remove(0);
    ensure!(
        after.metadata.uid == before.metadata.uid && restarts(&after) == 0,
        "the member was restarted or replaced"
    );
    Ok(())
}

fn storage_budget_mib(cluster: &TaskStoreCluster) -> u64 {
    let capacity = cluster.status.as_ref().and_then(|it| it.capacity.as_ref());
    capacity
        .and_then(|it| quantity::units(&it.storage.budget))
        .unwrap_or(0)
        >> 20
}
