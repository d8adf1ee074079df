//! Rolling updates under load: one member at a time, the leader last.

use crate::cluster::store::{READY_TIMEOUT, Store, is_ready, restarts};
use crate::release::images;
use crate::tests::TestContext;
use crate::tests::operator::plugin::Plugin;
use crate::tests::support::availability::{most_down, restart_order};
use crate::tests::support::fixtures::loaded;
use crate::tests::support::history::History;
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use crds::conditions::get;
use crds::names::annotation;
use crds::{ConditionType, TaskStoreCluster};
use k8s_openapi::api::core::v1::Pod;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

/// Rolls out the same binary under another tag. Pods keep their UIDs and nodes, and only containers restart.
pub async fn image_of_three(test: TestContext) -> Result<()> {
    roll_image(&test, 3).await
}

/// Like `image_of_three`, with five members.
pub async fn image_of_five(test: TestContext) -> Result<()> {
    roll_image(&test, 5).await
}

async fn roll_image(test: &TestContext, replicas: u32) -> Result<()> {
    let product = images::product().await?;
    let other = images::again(&product.node).await?;
    test.cluster.load(&other.archive).await?;
    let image = other.reference.as_str();
    let (store, load) = loaded(test, replicas).await?;
    let before = placements(&store).await?;
    let leader = store.leader().await?;
    load.take_gap_ms();
    load.take_p999_ms();
    let seen = roll(&store, replicas, &format!(r#"{{"image": "{image}"}}"#)).await?;
    let (gap, p999) = (load.take_gap_ms(), load.take_p999_ms());
    let measurement = format!("rolling_image_change_of_{replicas}");
    test.measure(&format!("{measurement}_seconds"), seen.seconds);
    test.measure(&format!("{measurement}_write_gap_ms"), gap);
    test.measure(&format!("{measurement}_create_p999_ms"), p999);
    ensure!(
        placements(&store).await? == before,
        "pods or their nodes changed: {before:?} and now {:?}",
        placements(&store).await?
    );
    for pod in store.pods().await? {
        let spec = pod.spec.as_ref().context("a pod has a spec")?;
        ensure!(
            spec.containers[0].image.as_deref() == Some(image) && restarts(&pod) == 1,
            "{:?} was restarted {} times",
            spec.containers[0].image,
            restarts(&pod)
        );
    }
    seen.check_order(replicas, &leader)?;
    load.await_creates(50).await?;
    load.finish().await.map(drop)
}

/// Rolls out other resources.
pub async fn resources(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let change = r#"{"resources": {"requests": {"cpu": "30m", "memory": "64Mi"}}}"#;
    recreates(&test, &store, load, "rolling_change", store.patch(change)).await
}

/// Restarts the members with `kubectl taskstore restart`.
pub async fn restart(test: TestContext) -> Result<()> {
    let plugin = Plugin::of(&test).await?;
    let (store, load) = loaded(&test, 3).await?;
    recreates(&test, &store, load, "restart", plugin.restart(&store)).await
}

/// Checks that `trigger` recreates every pod with its volume and identity.
async fn recreates(
    test: &TestContext,
    store: &Store,
    load: Load,
    measurement: &str,
    trigger: impl Future<Output = Result<()>>,
) -> Result<()> {
    let (before, volumes) = (placements(store).await?, volumes(&store.get().await?));
    let leader = store.leader().await?;
    load.take_gap_ms();
    let seen = rolled(store, 3, trigger).await?;
    let gap = load.take_gap_ms();
    test.measure(&format!("{measurement}_of_3_seconds"), seen.seconds);
    test.measure(&format!("{measurement}_of_3_write_gap_ms"), gap);
    let after = placements(store).await?;
    ensure!(
        before.keys().eq(after.keys())
            && before
                .values()
                .all(|(uid, _)| after.values().all(|(now, _)| now != uid)),
        "not every pod was recreated under its name: {before:?} and now {after:?}"
    );
    ensure!(
        self::volumes(&store.get().await?) == volumes,
        "members or volumes changed from {volumes:?}"
    );
    seen.check_order(3, &leader)?;
    load.await_creates(50).await?;
    load.finish().await.map(drop)
}

/// Rolls out unschedulable pods, then a missing image. Both must stop at the first member with a clear condition, and
/// resume once the spec is fixed.
pub async fn bad_image_then_fix(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let good = image_of_first(&store).await?;
    let history = History::start(&store).await?;
    let cpu = |cpu: &str| format!(r#"{{"resources": {{"requests": {{"cpu": "{cpu}"}}}}}}"#);
    check_rollout_stalls(&store, &cpu("1000"), "Insufficient cpu").await?;
    load.await_creates(100).await?;
    store.patch(&cpu("20m")).await?;
    store.rolled_out(3, READY_TIMEOUT).await?;
    let bad = "taskstore.local/taskstore:nowhere";
    check_rollout_stalls(&store, &format!(r#"{{"image": "{bad}"}}"#), "Image").await?;
    load.await_creates(100).await?;
    let named = |pod: &Pod| image_in(pod) == Some(bad);
    let changed = store.pods().await?.iter().filter(|pod| named(pod)).count();
    ensure!(changed == 1, "{changed} members got the bad image");
    let start = Instant::now();
    store.patch(r#"{"image": null}"#).await?;
    store.rolled_out(3, READY_TIMEOUT).await?;
    test.measure("bad_image_fixed_seconds", start.elapsed().as_secs_f64());
    for pod in store.pods().await? {
        ensure!(
            image_in(&pod) == Some(good.as_str()),
            "a member runs {:?}",
            image_in(&pod)
        );
    }
    let down = most_down(&history, 3);
    ensure!(down == 1, "{down} members were down at once");
    test.measure("bad_image_then_fix_write_gap_ms", load.take_gap_ms());
    load.finish().await.map(drop)
}

/// Patches the spec and waits until a condition says why the rollout stops.
async fn check_rollout_stalls(store: &Store, change: &str, why: &str) -> Result<()> {
    store.patch(change).await?;
    let says_why = |cluster: &TaskStoreCluster| {
        let conditions = cluster.status.as_ref().map(|status| &status.conditions);
        let progressing = conditions.and_then(|known| get(known, ConditionType::Progressing));
        progressing.is_some_and(|known| known.status == "True" && known.message.contains(why))
    };
    let what = format!("a condition says {why}");
    store.until(&what, READY_TIMEOUT, says_why).await.map(drop)
}

pub struct Rollout {
    pub seconds: f64,
    pub history: History,
}

/// Patches the spec and waits until nothing is left to do.
pub async fn roll(store: &Store, replicas: u32, change: &str) -> Result<Rollout> {
    rolled(store, replicas, store.patch(change)).await
}

async fn rolled(
    store: &Store,
    replicas: u32,
    trigger: impl Future<Output = Result<()>>,
) -> Result<Rollout> {
    let history = History::start(store).await?;
    let start = Instant::now();
    trigger.await?;
    store
        .rolled_out(i32::try_from(replicas)?, READY_TIMEOUT)
        .await?;
    let seconds = start.elapsed().as_secs_f64();
    Ok(Rollout { seconds, history })
}

impl Rollout {
    /// Checks that one member was down at a time, each of them once, and that the first leader came last.
    pub fn check_order(&self, replicas: u32, leader: &str) -> Result<()> {
        let replicas = usize::try_from(replicas)?;
        let down = most_down(&self.history, replicas);
        ensure!(
            down == 1,
            "{down} members were down at once:{}",
            pod_history(&self.history)
        );
        let order = restart_order(&self.history);
        let different: BTreeSet<&String> = order.iter().collect();
        ensure!(
            order.len() == replicas && different.len() == replicas,
            "members restarted in this order: {order:?}"
        );
        ensure!(
            order.last().map(String::as_str) == Some(leader),
            "{leader} led, and the order was {order:?}"
        );
        Ok(())
    }
}

/// Formats the pods' history for a failure message.
fn pod_history(history: &History) -> String {
    let mut writes = history.pods.all();
    writes.sort_by_key(|(at, _)| *at);
    let lines = writes.iter().map(|(at, pod)| {
        let status = pod.status.as_ref();
        let containers = status.and_then(|status| status.container_statuses.as_ref());
        let containers: Vec<_> = containers
            .into_iter()
            .flatten()
            .map(|known| (&known.container_id, known.ready, &known.state))
            .collect();
        let replaced = (pod.metadata.annotations.as_ref())
            .and_then(|known| known.get(annotation::REPLACED_CONTAINER));
        format!(
            "\n  {at}: {:?} ready={} replaced={replaced:?} {containers:?}",
            pod.metadata.name,
            is_ready(pod)
        )
    });
    lines.collect()
}

/// Returns the UID and node of each pod.
async fn placements(store: &Store) -> Result<BTreeMap<String, (String, String)>> {
    let pods = store.pods().await?.into_iter();
    let place = |pod: Pod| {
        let node = pod.spec.and_then(|spec| spec.node_name);
        let (name, uid) = (pod.metadata.name, pod.metadata.uid);
        (
            name.unwrap_or_default(),
            (uid.unwrap_or_default(), node.unwrap_or_default()),
        )
    };
    Ok(pods.map(place).collect())
}

pub fn volumes(cluster: &TaskStoreCluster) -> Vec<(String, Option<String>)> {
    let members = cluster.status.iter().flat_map(|status| &status.members);
    members
        .map(|member| (member.pod.clone(), member.pvc_uid.clone()))
        .collect()
}

pub fn image_in(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.containers.first()?.image.as_deref()
}

async fn image_of_first(store: &Store) -> Result<String> {
    let pods = store.pods().await?;
    let image = pods.first().and_then(image_in);
    Ok(image.context("a pod has an image")?.to_owned())
}
