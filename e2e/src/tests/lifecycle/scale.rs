//! Scaling. One test goes from three members to five and back, removing the leader, while a drain waits for each
//! change. Another goes through all sizes and changes its target midway.

use crate::cluster::store::{READY_TIMEOUT, Store, is_ready};
use crate::tests::TestContext;
use crate::tests::operator::plugin::Plugin;
use crate::tests::support::availability::always_quorate;
use crate::tests::support::fixtures::loaded;
use crate::tests::support::history::History;
use anyhow::{Context, Result, bail, ensure};
use crds::TaskStoreCluster;
use crds::names::{self, label};
use crds::status::{MemberStatus, Operation, OperationKind};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub async fn out_and_in(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let plugin = Plugin::of(&test).await?;
    for (replicas, name) in [(5, "scale_3_to_5"), (3, "scale_5_to_3")] {
        let mut victim = None;
        if replicas == 3 {
            let first = first_victim(&store).await?;
            plugin.switchover_to(&store, &first).await?;
            load.await_creates(50).await?;
            victim = Some(first);
        }
        load.take_gap_ms();
        let target = drain_target(&store).await?;
        // The drain cordons the node too, but later. Until then a new member's volume could be bound to this
        // node for good.
        test.cluster.kubectl(&["cordon", &target.node]).await?;
        let drained = scale_and_drain(&test, &store, replicas, name, &target).await;
        test.cluster.kubectl(&["uncordon", &target.node]).await?;
        drained?;
        let healed = store.healed(replicas, READY_TIMEOUT).await?;
        let status = healed.status.context("a healed cluster has a status")?;
        let voters = status.membership.as_ref();
        let voters = voters.map_or(0, |membership| membership.voters.len());
        ensure!(
            i32::try_from(voters)? == replicas,
            "{voters} voters for {replicas} replicas"
        );
        pods_left(&store, voters).await?;
        let mut left = status.members.iter();
        ensure!(
            left.all(|member| Some(&member.pod) != victim.as_ref()),
            "the leader {victim:?} should have been removed, and these members are left: {:?}",
            status.members
        );
        load.await_creates(50).await?;
        test.measure(&format!("{name}_write_gap_ms"), load.take_gap_ms());
    }
    load.finish().await.map(drop)
}

/// Scales from one member to seven and back to one. On the way back the target changes half-way.
pub async fn all_sizes(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 1).await?;
    for replicas in [3, 5, 7] {
        resize(&store, replicas).await?;
        store.healed(replicas, READY_TIMEOUT).await?;
        load.await_creates(50).await?;
    }
    resize(&store, 3).await?;
    let is_begun = |cluster: &TaskStoreCluster| operation(cluster).is_some();
    store
        .until("the scaling begins", READY_TIMEOUT, is_begun)
        .await?;
    for replicas in [7, 5, 3, 1] {
        resize(&store, replicas).await?;
        store.healed(replicas, READY_TIMEOUT).await?;
        pods_left(&store, usize::try_from(replicas)?).await?;
        load.await_creates(50).await?;
    }
    test.measure("all_sizes_write_gap_ms", load.take_gap_ms());
    load.finish().await.map(drop)
}

pub async fn resize(store: &Store, replicas: i32) -> Result<()> {
    let size = format!("{{\"replicas\": {replicas}}}");
    store.patch(&size).await
}

/// Waits until exactly this many pods are left. The pods of removed members go only after the change is done.
pub async fn pods_left(store: &Store, wanted: usize) -> Result<()> {
    let gone = async {
        loop {
            let pods = store.pods().await?.len();
            if pods == wanted {
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(READY_TIMEOUT, gone)
        .await
        .with_context(|| format!("there are never exactly {wanted} pods"))?
}

async fn scale_and_drain(
    test: &TestContext,
    store: &Store,
    replicas: i32,
    name: &str,
    target: &DrainTarget,
) -> Result<()> {
    let history = History::start(store).await?;
    let start = Instant::now();
    let resource = format!("taskstorecluster/{}", store.name);
    let size = format!("--replicas={replicas}");
    test.kubectl(&["scale", &resource, &size]).await?;
    let (begun, _) = history
        .clusters
        .first("the scaling begins", READY_TIMEOUT, |_, cluster| {
            cluster.spec.replicas == replicas && operation(cluster).is_some()
        })
        .await?;
    let id = store.get().await?.status.and_then(|status| status.identity);
    let id = id.context("no identity")?.cluster_id;
    let drain = drain(test, &target.node, &id)?;
    let (ended, _) = history
        .clusters
        .first("the scaling ends", READY_TIMEOUT, |at, cluster| {
            at > begun && operation(cluster).is_none()
        })
        .await?;
    test.measure_since(&format!("{name}_seconds"), start);
    // The drain may still need some retries of kubectl, and the end of a pod.
    let rejections = tokio::time::timeout(READY_TIMEOUT, drain)
        .await
        .context("the drain does not end by itself")???;
    let measurement = format!("{name}_evictions_refused");
    test.measure(&measurement, rejections as f64);
    let (granted, _) = history
        .pods
        .first("the pod is evicted", READY_TIMEOUT, |_, pod| {
            leaves(pod, &target.pod_uid)
        })
        .await?;
    let closed = |(at, budget): &(u64, PodDisruptionBudget)| {
        *at > begun && *at < ended && allows_none(budget)
    };
    ensure!(
        history.budgets.all().iter().any(closed),
        "the budget was never closed between {begun} and {ended}: {}",
        budgets(&history)
    );
    always_quorate(&history)?;
    check_no_eviction_during_change(store, &history, target, begun, granted)
}

/// Starts `kubectl drain`, which tries again until everything is evicted. The task returns how often it was
/// rejected.
fn drain(
    test: &TestContext,
    node: &str,
    cluster_id: &str,
) -> Result<tokio::task::JoinHandle<Result<usize>>> {
    // The selector leaves the pods of other tests where they are.
    let selector = format!("--pod-selector={}={cluster_id}", label::CLUSTER_ID);
    let mut command = test.cluster.kubectl_command(&[
        "drain",
        node,
        &selector,
        "--ignore-daemonsets",
        "--delete-emptydir-data",
    ]);
    command
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped());
    let child = command.spawn().context("start kubectl drain")?;
    Ok(tokio::spawn(async move {
        let done = child.wait_with_output().await?;
        let reported = String::from_utf8_lossy(&done.stderr);
        ensure!(done.status.success(), "kubectl drain failed: {reported}");
        Ok(reported.matches("will retry after").count())
    }))
}

/// Checks that a pod that stays was not evicted while the voters changed. The status says that an operation has
/// ended before the budget opens, so the last status before an eviction is granted names no operation.
fn check_no_eviction_during_change(
    store: &Store,
    history: &History,
    target: &DrainTarget,
    begun: u64,
    granted: u64,
) -> Result<()> {
    ensure!(
        granted > begun,
        "{} was evicted before the change",
        target.pod
    );
    let clusters = history.clusters.all();
    let before = clusters.iter().rev().find(|(at, _)| *at < granted);
    let Some(before) = before.and_then(|(_, cluster)| operation(cluster)) else {
        return Ok(());
    };
    let job = before.job.fields();
    let leaving = job
        .members
        .iter()
        .any(|member| names::pod(&store.name, *member) == target.pod);
    if job.kind == OperationKind::ScaleIn && leaving {
        return Ok(());
    }
    let pods = history.pods.all();
    let pod = pods
        .iter()
        .rev()
        .find(|(at, pod)| *at < granted && pod.metadata.uid.as_ref() == Some(&target.pod_uid));
    // A pod that is not Ready protects nothing, so the API server always grants its eviction.
    let Some((_, pod)) = pod.filter(|(_, pod)| is_ready(pod)) else {
        return Ok(());
    };
    bail!(
        "{} was evicted at {granted}, in {before:?}\nits labels: {:?}\nits conditions: {:?}\nbudgets: {}",
        target.pod,
        pod.metadata.labels,
        pod.status
            .as_ref()
            .and_then(|status| status.conditions.as_ref()),
        budgets(history)
    )
}

fn leaves(pod: &Pod, uid: &str) -> bool {
    pod.metadata.uid.as_deref() == Some(uid) && pod.metadata.deletion_timestamp.is_some()
}

/// Whether the budget allows no eviction and the disruption controller has seen that.
fn allows_none(budget: &PodDisruptionBudget) -> bool {
    budget.status.as_ref().is_some_and(|status| {
        status.disruptions_allowed.unwrap_or(0) == 0
            && status.observed_generation >= budget.metadata.generation
    })
}

fn budgets(history: &History) -> String {
    let all = history.budgets.all();
    let lines = all
        .iter()
        .map(|(at, budget)| format!("\n  {at}: {:?} {:?}", budget.spec, budget.status));
    lines.collect()
}

fn operation(cluster: &TaskStoreCluster) -> Option<&Operation> {
    cluster.status.as_ref()?.operation.as_ref()
}

/// Returns the pod of the member that goes first when the cluster shrinks: the newest one in the zone with the
/// most members.
async fn first_victim(store: &Store) -> Result<String> {
    let members = store.get().await?.status.context("no status")?.members;
    let zone_size = |one: &MemberStatus| {
        members
            .iter()
            .filter(|other| other.zone == one.zone)
            .count()
    };
    let victim = members.iter().max_by_key(|one| (zone_size(one), one.id));
    Ok(victim.context("there is no member")?.pod.clone())
}

struct DrainTarget {
    node: String,
    pod: String,
    pod_uid: String,
}

/// Returns the node of a member that does not lead and will stay. It prefers nodes with a single member and the
/// oldest member, because scaling in removes the newest ones.
async fn drain_target(store: &Store) -> Result<DrainTarget> {
    let leader = store.leader().await?;
    let status = store.get().await?.status.context("no status")?;
    let on = |node: &Option<String>| {
        let members = status.members.iter();
        members.filter(|member| member.node == *node).count()
    };
    let member = status
        .members
        .iter()
        .filter(|member| member.pod != leader && member.node.is_some())
        .min_by_key(|member| (on(&member.node), member.id))
        .context("no member but the leader runs")?;
    let pod = store.pods_api().get(&member.pod).await?;
    Ok(DrainTarget {
        node: member.node.clone().unwrap_or_default(),
        pod: member.pod.clone(),
        pod_uid: pod.metadata.uid.context("a pod has a UID")?,
    })
}
