//! An app in sidecar mode is released and stopped like a Deployment, and no task runs twice.

use super::app_pods::{await_reason, created};
use crate::cluster::local;
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store, is_ready};
use crate::release::images;
use crate::tests::TestContext;
use crate::tests::failover::replace::follower;
use crate::tests::operator::plugin::Plugin;
use crate::tests::support::mailer::{self, Backlog};
use crate::tests::support::poll::poll;
use anyhow::{Context, Result, ensure};
use crds::{ConditionType, Reason};
use kube::ResourceExt;
use kube::api::ListParams;
use serde_json::{Value, json};

const PODS: usize = 6;
const MISTYPED: &str = "taskstore.local/mailer:mistyped";

/// With one node off and an autoscaler at the quota, a bad image is released and undone, and then a fix is released.
pub async fn under_pressure(test: TestContext) -> Result<()> {
    let first = images::product().await?.node;
    let (fix, plugin) = (images::again(&first).await?, Plugin::of(&test).await?);
    let (store, template) =
        created(&test, |spec| spec["replacement"] = json!({"after": "1h"})).await?;
    test.cluster.load(&fix.archive).await?;
    let rollout = async |verb: &str| plugin.run(&["rollout", verb, mailer::NAME]).await;
    let rolled_out = async || {
        plugin
            .run(&["rollout", "status", mailer::NAME, "--timeout=3m"])
            .await
    };
    let release = async |image: &str| {
        let mut template = template.clone();
        template["spec"]["containers"][0]["image"] = json!(image);
        store
            .patch(&json!({"template": template}).to_string())
            .await
    };
    rolled_out().await?;

    let lost = follower(&store).await?;
    let node = local::node(lost.node.as_deref().context("a member runs on a node")?)?;
    local::kill(node).await?;
    await_app(&store, "2/3").await?;
    test.apply_all(&quota_and_autoscaler()).await?;
    await_app(&store, "5/6").await?;
    // The lost app's last claim may still get a task.
    let mut backlog = Backlog::open(&store).await?;
    backlog.await_working(5).await?;
    backlog.finish().await?;
    let before = backlog.repeats().await?;

    backlog.add(100).await?;
    release(MISTYPED).await?;
    let is_explained = |it: &crds::TaskStoreCluster| {
        json!(it.status)
            .to_string()
            .contains("is not Ready: ErrImage")
    };
    store
        .until("the pull error is reported", READY_TIMEOUT, is_explained)
        .await?;
    await_app(&store, "4/6").await?;
    let halted = plugin
        .run(&["rollout", "status", mailer::NAME, "--timeout=2s"])
        .await;
    ensure!(halted.is_err(), "a bad release has rolled out: {halted:?}");
    ensure!(
        pods_with(&store, MISTYPED).await?.len() == 1,
        "the bad image has spread"
    );
    rollout("undo").await?;
    rolled_out().await?;
    ensure!(
        pods_with(&store, MISTYPED).await?.is_empty(),
        "the bad image is still there"
    );

    release(&fix.reference).await?;
    rolled_out().await?;
    let fixed = pods_with(&store, &fix.reference).await?;
    let serving = fixed.iter().filter(|(_, is_ready)| *is_ready).count();
    ensure!(serving == PODS - 1, "these pods have the fix: {fixed:?}");
    backlog.finish().await?;
    ensure!(backlog.repeats().await? == before, "tasks have run twice");

    test.start_node(node).await?;
    store.rolled_out(PODS.try_into()?, READY_TIMEOUT).await?;
    ensure!(
        pods_with(&store, &fix.reference).await?.len() == PODS,
        "the returned member lacks the fix"
    );
    Ok(())
}

/// Tasks outlast the idle members' shutdown. The store hibernates with one busy pod, and is deleted with app pods.
pub async fn stopped(test: TestContext) -> Result<()> {
    let slow = |spec: &mut Value| {
        let pod = &mut spec["template"]["spec"];
        pod["terminationGracePeriodSeconds"] = json!(40);
        pod["containers"][0]["args"][8] = json!("--wait=15s");
    };
    let (store, _) = created(&test, slow).await?;
    store.rolled_out(3, READY_TIMEOUT).await?;
    let mut backlog = Backlog::open(&store).await?;
    start_tasks(&mut backlog, 1).await?;
    store.patch(r#"{"hibernated": true}"#).await?;
    await_reason(&store, ConditionType::Progressing, Reason::Hibernated).await?;
    store
        .patch(r#"{"hibernated": false, "replicas": 5}"#)
        .await?;
    store.rolled_out(5, READY_TIMEOUT).await?;
    let mut backlog = backlog.reconnected(&store).await?;
    check_settled(&backlog, 1)
        .await
        .context("after hibernation")?;

    start_tasks(&mut backlog, 5).await?;
    test.kubectl(&["delete", "taskstorecluster", mailer::NAME, KUBECTL_TIMEOUT])
        .await?;
    let (store, _) = created(&test, slow).await?;
    store.rolled_out(3, READY_TIMEOUT).await?;
    check_settled(&backlog.reconnected(&store).await?, 6)
        .await
        .context("after deletion")
}

async fn start_tasks(backlog: &mut Backlog, tasks: u64) -> Result<()> {
    backlog.add(tasks).await?;
    let queue = &backlog.queue;
    poll("all tasks run", READY_TIMEOUT, || async {
        ensure!(queue.stats().await?.running == tasks);
        Ok(())
    })
    .await
}

async fn check_settled(backlog: &Backlog, tasks: u64) -> Result<()> {
    let stats = backlog.queue.stats().await?;
    ensure!(
        stats.completed == tasks && backlog.repeats().await? == 0,
        "tasks were not settled: {stats:?}"
    );
    Ok(())
}

fn quota_and_autoscaler() -> [Value; 2] {
    let target = json!({"apiVersion": "taskstore.dev/v1alpha1", "kind": "TaskStoreCluster", "name": mailer::NAME});
    [
        json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "pods"}, "spec": {"hard": {"pods": PODS}}}),
        json!({
            "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": {"name": mailer::NAME},
            "spec": {"scaleTargetRef": target, "minReplicas": PODS, "maxReplicas": PODS},
        }),
    ]
}

/// Waits for this value in the APP column of `kubectl get`.
async fn await_app(store: &Store, shown: &str) -> Result<()> {
    let is_shown = |it: &crds::TaskStoreCluster| json!(it.status)["summary"]["app"] == shown;
    store.until(shown, READY_TIMEOUT, is_shown).await.map(drop)
}

/// Returns the pods whose app has this image, and whether each is Ready.
async fn pods_with(store: &Store, image: &str) -> Result<Vec<(String, bool)>> {
    let mut pods = store.pods_api().list(&ListParams::default()).await?.items;
    pods.retain(|pod| json!(pod.spec)["containers"][0]["image"] == image);
    Ok(pods
        .iter()
        .map(|pod| (pod.name_any(), is_ready(pod)))
        .collect())
}
