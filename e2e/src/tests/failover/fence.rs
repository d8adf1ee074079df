//! The leader is fenced under load. It transfers leadership and stops serving but stays a voter, and returns when
//! unfenced.

use crate::cluster::store::{READY_TIMEOUT, is_ready};
use crate::tests::TestContext;
use crate::tests::support::fixtures::loaded;
use anyhow::{Context, Result, ensure};
use crds::TaskStoreCluster;
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::wait::await_condition;
use std::time::Instant;

pub async fn leader_fenced(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let leader = store.leader().await?;
    let before = store.get().await?.status.context("no status")?;
    let fenced = before.members.iter().find(|member| member.pod == leader);
    let fenced = fenced.context("the leader is a member")?.id;
    load.take_gap_ms();
    let start = Instant::now();
    store.patch(&format!(r#"{{"fenced": [{fenced}]}}"#)).await?;
    let unready = |pod: Option<&Pod>| pod.is_some_and(|pod| !is_ready(pod));
    let unready = await_condition(store.pods_api(), &leader, unready);
    tokio::time::timeout(READY_TIMEOUT, unready)
        .await
        .context("the fenced member stays Ready")??;
    let another = |cluster: &TaskStoreCluster| {
        let status = cluster.status.as_ref();
        let now = status.and_then(|status| status.leader.as_ref());
        now.is_some_and(|now| *now != leader)
    };
    let found = store
        .until("another leader", READY_TIMEOUT, another)
        .await?;
    test.measure_since("fence_seconds", start);
    load.await_creates(50).await?;
    test.measure("fence_leader_write_gap_ms", load.take_gap_ms());
    let voters = |cluster: TaskStoreCluster| {
        let known = cluster.status.and_then(|status| status.membership);
        known.map(|known| known.voters)
    };
    ensure!(
        voters(found) == before.membership.map(|known| known.voters),
        "the fenced member is no longer a voter"
    );
    store.patch(r#"{"fenced": []}"#).await?;
    store.pod_ready(&leader, READY_TIMEOUT).await?;
    store.healed(3, READY_TIMEOUT).await?;
    load.await_creates(50).await?;
    load.finish().await.map(drop)
}
