//! Node drains under load: each node in turn, during membership changes and rollouts, and on a node with two voters.

use super::replace::{loaded_with_fast_replacement, lose_volume, voters};
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store, has_reason};
use crate::tests::TestContext;
use crate::tests::support::availability::always_quorate;
use crate::tests::support::fixtures::loaded;
use crate::tests::support::history::History;
use crate::tests::support::load::Load;
use anyhow::{Context, Result, bail, ensure};
use crds::names::label;
use crds::status::OperationKind;
use crds::{ConditionType, Reason, TaskStoreCluster};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{Api, EvictParams, ListParams};
use std::time::Instant;

const TOO_MANY_REQUESTS: u16 = 429;
/// With this many nodes, two of five members share one.
const NODES: usize = 4;

pub async fn all_nodes(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let selector = members_only(&store).await?;
    let history = History::start(&store).await?;
    leader_leaves(&test, &store, &load).await?;
    for node in &schedulable(&test).await? {
        load.take_gap_ms();
        let seconds = drain(&test, node, &selector).await?;
        store.healed(3, READY_TIMEOUT).await?;
        test.measure("node_drain_seconds", seconds);
        test.measure("node_drain_write_gap_ms", load.take_gap_ms());
    }
    always_quorate(&history)?;
    load.finish().await.map(drop)
}

/// Checks that the leader transfers leadership as soon as its node is cordoned, before any eviction.
async fn leader_leaves(test: &TestContext, store: &Store, load: &Load) -> Result<()> {
    let leader = store.leader().await?;
    let node = store.pods_api().get(&leader).await?.spec;
    let node = node.and_then(|spec| spec.node_name);
    let node = node.context("a leader runs on a node")?;
    load.take_gap_ms();
    test.cluster.kubectl(&["cordon", &node]).await?;
    let has_left = |cluster: &TaskStoreCluster| {
        let leads = cluster
            .status
            .as_ref()
            .and_then(|status| status.leader.as_ref());
        leads.is_some_and(|now| *now != leader)
    };
    let left = store
        .until("the leader transfers leadership", READY_TIMEOUT, has_left)
        .await;
    test.cluster.kubectl(&["uncordon", &node]).await?;
    left?;
    load.await_creates(50).await?;
    test.measure("cordoned_leader_write_gap_ms", load.take_gap_ms());
    Ok(())
}

/// Drains all nodes during a scale-out from one member. Writes stall while that member's node is drained.
pub async fn in_scale(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 1).await?;
    store.patch(r#"{"replicas": 3}"#).await?;
    drained_in(&test, &store, &load, OperationKind::ScaleOut).await?;
    load.finish().await.map(drop)
}

/// Drains all nodes while a changed spec is being rolled out.
pub async fn in_rollout(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let change = r#"{"resources": {"requests": {"cpu": "30m", "memory": "64Mi"}}}"#;
    store.patch(change).await?;
    drained_in(&test, &store, &load, OperationKind::Rollout).await?;
    for pod in store.pods().await? {
        let container = pod.spec.and_then(|spec| spec.containers.into_iter().next());
        let resources = container.and_then(|container| container.resources);
        let cpu = resources.and_then(|known| known.requests?.remove("cpu"));
        ensure!(cpu.is_some_and(|cpu| cpu.0 == "30m"), "the change is lost");
    }
    load.finish().await.map(drop)
}

/// Drains all nodes while a member that has lost its volume is being replaced.
pub async fn in_replacement(test: TestContext) -> Result<()> {
    let (store, load) = loaded_with_fast_replacement(&test).await?;
    let lost = lose_volume(&store).await?;
    drained_in(&test, &store, &load, OperationKind::Replace).await?;
    let status = store.get().await?.status.context("no status")?;
    ensure!(
        status.members.iter().all(|member| member.id != lost.id),
        "{} was not replaced",
        lost.id
    );
    let volume = store.claims().get_opt(&lost.pod).await?;
    ensure!(volume.is_none(), "the volume of {} was recreated", lost.id);
    load.finish().await.map(drop)
}

/// Waits for the operation to start, then drains each node in turn. The cluster must end up healthy.
async fn drained_in(
    test: &TestContext,
    store: &Store,
    load: &Load,
    kind: OperationKind,
) -> Result<()> {
    let is_in_flight = |cluster: &TaskStoreCluster| {
        let status = cluster.status.as_ref();
        let operation = status.and_then(|status| status.operation.as_ref());
        operation.is_some_and(|operation| operation.job.kind() == kind)
    };
    let what = format!("{kind:?} is in flight");
    store.until(&what, READY_TIMEOUT, is_in_flight).await?;
    load.take_gap_ms();
    let selector = members_only(store).await?;
    let history = History::start(store).await?;
    for node in &schedulable(test).await? {
        drain(test, node, &selector).await?;
    }
    store.healed(3, READY_TIMEOUT).await?;
    always_quorate(&history)?;
    load.await_creates(50).await?;
    let measurement = format!("drains_in_{kind:?}_write_gap_ms").to_lowercase();
    test.measure(&measurement, load.take_gap_ms());
    Ok(())
}

/// Returns a selector for this store's pods, so that the pods of other tests stay where they are.
async fn members_only(store: &Store) -> Result<String> {
    let status = store.get().await?.status.context("no status")?;
    let id = status.identity.context("no identity")?.cluster_id;
    Ok(format!("--pod-selector={}={id}", label::CLUSTER_ID))
}

/// Drains a node and uncordons it. Returns how many seconds the drain took.
async fn drain(test: &TestContext, node: &str, selector: &str) -> Result<f64> {
    let start = Instant::now();
    let drain = ["drain", node, selector, KUBECTL_TIMEOUT];
    let drained = test.cluster.kubectl(&drain).await;
    let seconds = start.elapsed().as_secs_f64();
    test.cluster.kubectl(&["uncordon", node]).await?;
    drained?;
    Ok(seconds)
}

/// Drains the three members' nodes in turn, as an upgrade of a node pool does. Their volumes cannot move, so
/// `onDrain: Replace` replaces each member at once, although `maxPerHour` has its default.
pub async fn replaced_in_turn(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    store
        .patch(r#"{"replacement": {"onDrain": "Replace"}}"#)
        .await?;
    let selector = members_only(&store).await?;
    let history = History::start(&store).await?;
    for drained in store.get().await?.status.context("no status")?.members {
        let node = drained.node.as_deref().context("it runs on a node")?;
        let is_replaced = |cluster: &TaskStoreCluster| {
            let voters = voters(cluster);
            voters.len() == 3 && !voters.contains(&drained.id)
        };
        load.take_gap_ms();
        let start = Instant::now();
        let moved = async {
            let drain = ["drain", node, &selector, KUBECTL_TIMEOUT];
            test.cluster.kubectl(&drain).await?;
            store
                .until("another voter", READY_TIMEOUT, is_replaced)
                .await?;
            test.measure_since("drain_to_new_voter_seconds", start);
            store.healed(3, READY_TIMEOUT).await
        };
        let moved = moved.await;
        // The node now stands for a new, empty one.
        test.cluster.kubectl(&["uncordon", node]).await?;
        moved?;
        test.measure("drain_replaced_write_gap_ms", load.take_gap_ms());
    }
    always_quorate(&history)?;
    load.finish().await.map(drop)
}

/// Returns the nodes that accept new pods.
async fn schedulable(test: &TestContext) -> Result<Vec<String>> {
    let nodes: Api<Node> = Api::all(test.cluster.client().await?);
    let open = nodes.list(&ListParams::default()).await?.items.into_iter();
    let open = open.filter(|node| {
        let spec = node.spec.clone().unwrap_or_default();
        spec.unschedulable != Some(true) && spec.taints.unwrap_or_default().is_empty()
    });
    Ok(open.filter_map(|node| node.metadata.name).collect())
}

async fn mark(test: &TestContext, how: &str, nodes: &[String]) -> Result<()> {
    for node in nodes {
        test.cluster.kubectl(&[how, node]).await?;
    }
    Ok(())
}

/// Drains a node with two voters, which exists with five members on four nodes. The drain evicts one voter and
/// waits for the other, and a condition says so. Both are back after the node is uncordoned.
pub async fn two_voters_on_a_node(test: TestContext) -> Result<()> {
    // Further nodes are cordoned, or one of the two voters would move there.
    let nodes = schedulable(&test).await?;
    let others = nodes.get(NODES..).unwrap_or_default();
    mark(&test, "cordon", others).await?;
    let drained = node_of_two(&test).await;
    mark(&test, "uncordon", others).await?;
    drained
}

async fn node_of_two(test: &TestContext) -> Result<()> {
    let (store, load) = loaded(test, 5).await?;
    let status = store.get().await?.status.context("no status")?;
    let on = |node: &str| -> Vec<String> {
        let members = status.members.iter();
        members
            .filter(|member| member.node.as_deref() == Some(node))
            .map(|member| member.pod.clone())
            .collect()
    };
    let nodes = status
        .members
        .iter()
        .filter_map(|member| member.node.as_deref());
    let node = nodes
        .max_by_key(|node| on(node).len())
        .context("no member has a node")?;
    let pods = on(node);
    ensure!(pods.len() > 1, "every member has a node of its own");

    test.cluster.kubectl(&["cordon", node]).await?;
    let waited = one_goes_one_waits(test, &store, &pods).await;
    test.cluster.kubectl(&["uncordon", node]).await?;
    waited?;
    store.healed(5, READY_TIMEOUT).await?;
    test.measure("two_voters_drain_write_gap_ms", load.take_gap_ms());
    load.finish().await.map(drop)
}

async fn one_goes_one_waits(test: &TestContext, store: &Store, pods: &[String]) -> Result<()> {
    let kube = test.cluster.client_without_retries().await?;
    let api: Api<Pod> = Api::namespaced(kube, &store.namespace);
    api.evict(&pods[0], &EvictParams::default())
        .await
        .context("the first eviction")?;
    match api.evict(&pods[1], &EvictParams::default()).await {
        Err(kube::Error::Api(status)) if status.code == TOO_MANY_REQUESTS => {}
        other => bail!("the second eviction was not rejected: {other:?}"),
    }
    let waits = |cluster: &TaskStoreCluster| {
        has_reason(cluster, ConditionType::Degraded, Reason::DrainWaiting)
    };
    store
        .until("a condition about the drain", READY_TIMEOUT, waits)
        .await?;
    match api.evict(&pods[1], &EvictParams::default()).await {
        Err(kube::Error::Api(status)) if status.code == TOO_MANY_REQUESTS => Ok(()),
        other => bail!("the second eviction did not stay blocked: {other:?}"),
    }
}
