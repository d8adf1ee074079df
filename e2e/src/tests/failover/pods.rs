//! Members crash, one at a time or all at once. The survivors keep serving, and the others return with their
//! identities.

use crate::cluster::local::{self, Frozen};
use crate::cluster::store::READY_TIMEOUT;
use crate::tests::TestContext;
use crate::tests::support::fixtures::loaded;
use anyhow::{Context, Result, ensure};
use crds::TaskStoreCluster;
use crds::names::MemberId;
use futures::future::try_join_all;
use std::time::Instant;

/// A follower's pod crashes and is removed. A new pod takes over its volume and identity.
pub async fn pod_killed(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let before = identities(&store.get().await?);
    let leader = store.leader().await?;
    let (_, pod, _) = before
        .iter()
        .find(|(_, pod, _)| *pod != leader)
        .context("three members have a follower")?
        .clone();
    load.take_gap_ms();
    let start = Instant::now();
    store.kill(&pod).await?;
    let after = store.healed(3, READY_TIMEOUT).await?;
    test.measure_since("pod_kill_to_healed_seconds", start);
    test.measure("pod_kill_write_gap_ms", load.take_gap_ms());
    ensure!(
        identities(&after) == before,
        "members changed from {before:?} to {:?}",
        identities(&after)
    );
    load.finish().await.map(drop)
}

/// All pods crash at once and are removed, so only the volumes still know the state.
pub async fn all_killed(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let before = identities(&store.get().await?);
    load.take_gap_ms();
    let start = Instant::now();
    let killed = before.iter().map(|(_, pod, _)| store.kill(pod));
    try_join_all(killed).await?;
    load.await_creates(50).await?;
    test.measure("all_pods_killed_write_gap_ms", load.take_gap_ms());
    let after = store.healed(3, READY_TIMEOUT).await?;
    test.measure_since("all_pods_killed_to_healed_seconds", start);
    ensure!(
        identities(&after) == before,
        "members changed from {before:?} to {:?}",
        identities(&after)
    );
    load.finish().await.map(drop)
}

/// The leader's pod is deleted, so the leader transfers leadership before it ends.
pub async fn leader_pod_deleted(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let leader = store.leader().await?;
    load.take_gap_ms();
    store.delete_pod(&leader).await?;
    store.healed(3, READY_TIMEOUT).await?;
    test.measure("leader_pod_deleted_write_gap_ms", load.take_gap_ms());
    load.finish().await.map(drop)
}

/// The leader's process gets SIGKILL. The others elect a new leader, and clients notice only a pause.
pub async fn leader_killed(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let leader = store.pods_api().get(&store.leader().await?).await?;
    load.take_gap_ms();
    let start = Instant::now();
    local::kill_pod(&leader.metadata.uid.context("a pod has a UID")?).await?;
    // The killed member may lead again, because its process is started again at once in the same pod.
    load.await_creates(50).await?;
    test.measure("leader_kill_write_gap_ms", load.take_gap_ms());
    store.healed(3, READY_TIMEOUT).await?;
    test.measure_since("leader_kill_to_healed_seconds", start);
    load.finish().await.map(drop)
}

/// The leader crashes during a DNS outage. The other members must still find each other.
pub async fn leader_killed_without_dns(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let leader = store.leader().await?;
    let silent = Frozen::dns()?;
    load.take_gap_ms();
    store.kill(&leader).await?;
    load.await_creates(50).await?;
    test.measure("leader_kill_without_dns_write_gap_ms", load.take_gap_ms());
    drop(silent);
    store.healed(3, READY_TIMEOUT).await?;
    load.finish().await.map(drop)
}

/// Returns the id, pod and volume of every member.
fn identities(cluster: &TaskStoreCluster) -> Vec<(MemberId, String, Option<String>)> {
    let members = cluster.status.iter().flat_map(|status| &status.members);
    members
        .map(|member| (member.id, member.pod.clone(), member.pvc_uid.clone()))
        .collect()
}
