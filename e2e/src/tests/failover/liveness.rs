//! Raft decides which members are alive, not the node status. A partitioned leader is replaced although it still runs,
//! and a member whose kubelet hangs is not.

use super::replace::{
    AFTER_SECONDS, follower, loaded_with_fast_replacement, replaced, stays_out, voters,
};
use crate::cluster::local::{self, Frozen};
use crate::cluster::store::{READY_TIMEOUT, Store};
use crate::tests::TestContext;
use crate::tests::operator::plugin::Plugin;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Node;
use kube::api::Api;
use kube::runtime::wait::await_condition;
use std::time::Duration;
use tokio::time::timeout;

/// The partitioned leader keeps running, and must not rejoin afterwards.
pub async fn leader_partitioned(test: TestContext) -> Result<()> {
    let (store, load) = loaded_with_fast_replacement(&test).await?;
    let lost = follower(&store).await?;
    let plugin = Plugin::of(&test).await?;
    plugin.switchover_to(&store, &lost.pod).await?;
    load.await_creates(50).await?;
    load.take_gap_ms();
    let node = local::node(lost.node.as_deref().context("a member runs on a node")?)?;
    local::cut(&[node]).await?;
    let another = async {
        replaced(&test, &store, "leader_cut_off", &lost).await?;
        load.await_creates(50).await?;
        Ok::<_, anyhow::Error>(voters(&store.get().await?))
    };
    let another = another.await;
    local::heal(node).await?;
    let before = another?;
    test.measure("leader_cut_off_write_gap_ms", load.take_gap_ms());
    stays_out(&store, &load, &lost, &before).await?;
    load.finish().await.map(drop)
}

/// Freezes a node's kubelet for longer than `replacement.after`.
pub async fn kubelet_frozen(test: TestContext) -> Result<()> {
    let (store, load) = loaded_with_fast_replacement(&test).await?;
    let lives = follower(&store).await?;
    let before = voters(&store.get().await?);
    let node = local::node(lives.node.as_deref().context("a member runs on a node")?)?;
    let silent = Frozen::kubelet(node)?;
    until_ready(&store, node.name, false).await?;
    // Only waiting can show that nothing happens.
    tokio::time::sleep(Duration::from_secs_f64(2.0 * AFTER_SECONDS)).await;
    load.await_creates(50).await?;
    let cluster = store.get().await?;
    drop(silent);
    ensure!(
        voters(&cluster) == before,
        "the voters were {before:?} and are {:?}",
        voters(&cluster)
    );
    let status = cluster.status.context("no status")?;
    let mut members = status.members.iter();
    let member = members.find(|member| member.id == lives.id);
    ensure!(
        member.is_some_and(|member| member.lost_since.is_none()),
        "the member is marked lost: {member:?}"
    );
    until_ready(&store, node.name, true).await?;
    store.healed(3, READY_TIMEOUT).await?;
    load.finish().await.map(drop)
}

fn says_ready(node: &Node) -> bool {
    let status = node.status.as_ref();
    let conditions = status.and_then(|status| status.conditions.as_ref());
    let mut conditions = conditions.into_iter().flatten();
    conditions.any(|one| one.type_ == "Ready" && one.status == "True")
}

async fn until_ready(store: &Store, node: &str, ready: bool) -> Result<()> {
    let nodes: Api<Node> = Api::all(store.kube.clone());
    let is_so = |node: Option<&Node>| node.is_some_and(|node| says_ready(node) == ready);
    timeout(READY_TIMEOUT, await_condition(nodes, node, is_so))
        .await
        .with_context(|| format!("{node} did not become Ready={ready}"))??;
    Ok(())
}
