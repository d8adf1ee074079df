//! A store grows with its backlog, comes back at that size from its original manifest, and shrinks again.

use super::gitops::Git;
use super::restore::await_shipped;
use crate::cluster::store::{READY_TIMEOUT, Store, has_reason, restarts};
use crate::demo::growth::{self, MEMORY, STORAGE};
use crate::tests::TestContext;
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use crds::{ConditionType, Reason, TaskStoreCluster};
use futures::future::try_join_all;
use kube::ResourceExt;
use load::queue::Queue;
use serde_json::json;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use taskstore_api::v1;

/// The first member starts over with more memory and a larger volume, and then watches its predecessor for two minutes.
const RECOVERY_TIMEOUT: Duration = Duration::from_mins(10);
/// A memory limit and its budget.
type Size = (&'static str, &'static str);
const INITIAL: Size = ("512Mi", "128Mi");
const GROWN: Size = ("2Gi", "691Mi");

pub async fn grows_recovers_and_shrinks(test: TestContext) -> Result<()> {
    let mut git = Git::new(&test, 3).await?;
    git.spec["resources"] =
        json!({"requests": {"cpu": "20m", "memory": "512Mi"}, "limits": {"memory": "512Mi"}});
    git.spec["autoscaling"] =
        json!({"maxMemory": "4Gi", "maxStorage": "8Gi", "scaleDownAfter": "1m"});
    git.spec["storage"]["className"] = json!("local-sized-fixed");
    git.spec["storage"]["whenScaled"] = json!("Delete");
    git.spec["backup"]["allowTakeover"] = json!(false);
    let store = git.sync().await?;
    let generation = store.ready(3, READY_TIMEOUT).await?.metadata.generation;

    let start = Instant::now();
    let tasks = growth::produce(&store, 3, &[MEMORY, STORAGE]).await?;
    test.measure_since("autoscaling_backlog_seconds", start);
    let grown = await_size(&store, GROWN, READY_TIMEOUT).await?;
    ensure!(
        grown.metadata.generation == generation,
        "the spec was changed"
    );
    await_shipped(&store, &store.client().await?).await?;

    git.lose_namespace().await?;
    let (store, start) = (git.sync().await?, Instant::now());
    await_size(&store, GROWN, RECOVERY_TIMEOUT).await?;
    test.measure_since("autoscaling_recovery_seconds", start);

    let drained = drain(growth::queue(&store).await?, tasks).await?;
    ensure!(
        drained.iter().copied().eq(0..tasks),
        "{} of {tasks} tasks came back",
        drained.len()
    );
    await_size(&store, INITIAL, RECOVERY_TIMEOUT)
        .await
        .map(drop)
}

/// A manual increase of memory restarts nothing. A size that no volume has reached can be reverted.
pub async fn manual_changes(test: TestContext) -> Result<()> {
    let mut git = Git::new(&test, 1).await?;
    git.spec["resources"]["limits"] = json!({"memory": "512Mi"});
    git.spec["storage"]["className"] = json!("local-fixed");
    let store = git.sync().await?;
    store.ready(1, READY_TIMEOUT).await?;
    let before = store.pods().await?.remove(0);

    git.spec["resources"]["limits"]["memory"] = json!("0.75Gi");
    git.sync().await?;
    let has_budget = |cluster: &TaskStoreCluster| {
        json!(cluster.status)["capacity"]["memory"]["budget"] == "230Mi"
    };
    store
        .until("the budget has risen", READY_TIMEOUT, has_budget)
        .await?;

    git.spec["storage"]["size"] = json!("2Gi");
    git.sync().await?;
    let is_stalled = |cluster: &TaskStoreCluster| {
        has_reason(cluster, ConditionType::Stalled, Reason::VolumeGrowthRefused)
    };
    store
        .until("the expansion is rejected", READY_TIMEOUT, is_stalled)
        .await?;
    git.spec["storage"]["size"] = json!("1Gi");
    git.sync().await?;
    store.rolled_out(1, READY_TIMEOUT).await?;

    let after = store.pods().await?.remove(0);
    ensure!(
        after.uid() == before.uid() && restarts(&after) == 0,
        "the member has restarted"
    );
    Ok(())
}

/// Waits until three members have this memory limit, and checks that none was OOM-killed.
async fn await_size(
    store: &Store,
    (limit, budget): Size,
    timeout: Duration,
) -> Result<TaskStoreCluster> {
    let has_size = |cluster: &TaskStoreCluster| {
        let status = json!(cluster.status);
        status["capacity"]["memory"]["budget"] == budget
            && status["readyReplicas"] == 3
            && has_reason(cluster, ConditionType::Progressing, Reason::Settled)
    };
    let cluster = store
        .until(&format!("each member has {limit}"), timeout, has_size)
        .await?;
    for pod in store
        .pods()
        .await?
        .iter()
        .filter(|pod| pod.metadata.deletion_timestamp.is_none())
    {
        let resources = &json!(pod.status)["containerStatuses"][0]["resources"];
        ensure!(
            resources["limits"]["memory"] == limit
                && resources["requests"]["memory"] == limit
                && restarts(pod) == 0,
            "{} has {resources} after {} restarts",
            pod.name_any(),
            restarts(pod)
        );
    }
    Ok(cluster)
}

/// Completes every task, and returns their numbers.
async fn drain(queue: Queue, tasks: u64) -> Result<BTreeSet<u64>> {
    // Completed tasks count as data while they are retained.
    let rules = v1::QueueSettings {
        retention_ms: 60_000,
        ..Default::default()
    };
    let (namespace, name) = (queue.namespace.clone(), queue.name.clone());
    queue
        .client
        .set_queue(v1::SetQueueRequest {
            namespace,
            queue: name,
            settings: Some(rules),
        })
        .await?;
    let work = async || {
        let mut numbers = Vec::with_capacity(tasks as usize);
        loop {
            let claimed = queue
                .claim(v1::ClaimRequest {
                    max_tasks: 100,
                    ..Default::default()
                })
                .await?;
            if claimed.is_empty() {
                return anyhow::Ok(numbers);
            }
            for task in claimed.iter().filter_map(|it| it.task.as_ref()) {
                let number: u64 = task.id.parse().context("a foreign task")?;
                ensure!(
                    task.payload.trim_ascii() == task.id.as_bytes(),
                    "task {number} has another payload"
                );
                numbers.push(number);
            }
            queue.complete(claimed, |_| Bytes::new()).await?;
        }
    };
    Ok(try_join_all([work(), work(), work()])
        .await?
        .concat()
        .into_iter()
        .collect())
}
