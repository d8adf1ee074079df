//! `cargo demo --autoscaling`: creates tasks that no worker takes, and shows the store growing.

use crate::cluster::store::Store;
use crate::progress::say;
use anyhow::{Context, Result};
use crds::conditions::get;
use crds::{ConditionType, TaskStoreCluster};
use futures::future::try_join_all;
use load::queue::Queue;
use std::time::{Duration, Instant};
use taskstore_api::v1;

/// Indexes into the result of `usage`.
pub const MEMORY: usize = 0;
pub const STORAGE: usize = 1;
const MIB: u64 = 1 << 20;
/// The rate in `docs/capacity.md` at which a backlog may grow while the store does.
pub const BUDGET_PERCENT_PER_MINUTE: u64 = 15;
/// Below this share of both budgets, the producers run at full speed.
pub const PACED_FROM_PERCENT: u64 = 55;
const PRODUCERS: u64 = 2;
const BATCH: u64 = 100;
const SHOW_EVERY: Duration = Duration::from_secs(5);

pub async fn queue(store: &Store) -> Result<Queue> {
    Ok(Queue {
        client: store.client().await?.with_deadline(Duration::from_secs(60)),
        namespace: "weekend".into(),
        name: "mail".into(),
    })
}

/// The use and limit of the queue's namespace: memory, then storage.
async fn usage(queue: &Queue) -> Result<[v1::NamespaceUsage; 2]> {
    let listed = queue
        .client
        .list_namespaces(v1::ListNamespacesRequest::default())
        .await?;
    let own = listed
        .namespaces
        .into_iter()
        .find(|it| it.namespace == queue.namespace);
    let own = own.context("the namespace has no tasks")?;
    Ok([own.memory, own.storage].map(Option::unwrap_or_default))
}

/// Creates tasks until they take `factor` times the store's first capacity, in each of `resources`. Returns
/// their number. A rejected create is an error.
pub async fn produce(store: &Store, factor: u64, resources: &[usize]) -> Result<u64> {
    let queue = queue(store).await?;
    queue.create(batch(0)).await?;
    let first = usage(&queue).await?;
    let (began, mut shown, mut tasks) = (Instant::now(), None::<Instant>, BATCH);
    let mut before = first.clone();
    while resources
        .iter()
        .any(|it| before[*it].used_bytes < factor * first[*it].limit_bytes)
    {
        let round = Instant::now();
        let batches = (0..PRODUCERS).map(|number| queue.create(batch(tasks + number * BATCH)));
        try_join_all(batches)
            .await
            .with_context(|| format!("after {tasks} tasks"))?;
        tasks += PRODUCERS * BATCH;
        let now = usage(&queue).await?;
        let pause = before
            .iter()
            .zip(&now)
            .map(|(before, now)| pause(before, now))
            .max();
        tokio::time::sleep_until((round + pause.unwrap_or_default()).into()).await;
        if shown.is_none_or(|at| at.elapsed() >= SHOW_EVERY) {
            shown = Some(Instant::now());
            let [memory, storage] = now.each_ref().map(|it| {
                format!(
                    "{:>4} of {:>5} MiB",
                    it.used_bytes / MIB,
                    it.limit_bytes / MIB
                )
            });
            let (seconds, scaling) = (began.elapsed().as_secs(), scaling(&store.get().await?));
            say(&format!(
                "{seconds:>4} s {tasks:>7} tasks  memory {memory}  storage {storage}  {scaling}"
            ));
        }
        before = now;
    }
    Ok(tasks)
}

/// Returns how long the growth from `before` to `now` must take.
fn pause(before: &v1::NamespaceUsage, now: &v1::NamespaceUsage) -> Duration {
    // A single namespace may use seven eighths.
    let budget_bytes = now.limit_bytes / 7 * 8;
    if now.used_bytes * 100 < budget_bytes * PACED_FROM_PERCENT {
        return Duration::ZERO;
    }
    let grown_bytes = now.used_bytes.saturating_sub(before.used_bytes);
    Duration::from_millis(grown_bytes * 60_000 * 100 / (budget_bytes * BUDGET_PERCENT_PER_MINUTE))
}

/// Long labels make a task take about five times the usual memory, so that fewer fill the store.
fn batch(first: u64) -> Vec<v1::NewTask> {
    let task = |number: u64| v1::NewTask {
        id: number.to_string(),
        payload: format!("{number:>512}").into(),
        labels: Vec::from_iter((0..8).map(|label| format!("{label}={number:0>120}"))),
        ..Default::default()
    };
    (first..first + BATCH).map(task).collect()
}

pub fn scaling(cluster: &TaskStoreCluster) -> String {
    let condition = cluster
        .status
        .as_ref()
        .and_then(|it| get(&it.conditions, ConditionType::ScalingLimited));
    condition.map(|it| it.message.clone()).unwrap_or_default()
}
