//! Volumes are expanded online if their storage class allows it. Otherwise a condition reports that.

use crate::cluster::store::{READY_TIMEOUT, has_reason};
use crate::tests::TestContext;
use crate::tests::support::fixtures::{loaded, on_class};
use anyhow::{Context, Result, ensure};
use crds::{ConditionType, Reason, TaskStoreCluster};
use kube::api::ListParams;

const SIZE: &str = "2Gi";
const GROW: &str = r#"{"storage": {"size": "2Gi"}}"#;

pub async fn online(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    store.patch(GROW).await?;
    let is_grown = |cluster: &TaskStoreCluster| {
        let status = cluster.status.as_ref();
        status.and_then(|status| status.observed_generation) == cluster.metadata.generation
            && has_reason(cluster, ConditionType::Progressing, Reason::Settled)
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
