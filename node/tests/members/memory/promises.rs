//! Checks what a store promises under any load: it serves other namespaces, loses nothing protected, counts every
//! eviction, and can be drained.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::join_all;
use overload::tenant::{Tenant, complete, fail, task};
use overload::workloads::{FAILURES, FAN_IN, PROGRESS, RESULT_BYTES};
use taskstore_api::v1;
use tokio::time::sleep;

use crate::support::Cluster;

const BYSTANDER_INTERVAL: Duration = Duration::from_millis(500);
const KEPT: &str = "kept";
const KEPT_BYTES: usize = 1_000;

/// Returns 0 for a series that does not exist.
pub async fn metric(cluster: &Cluster, index: usize, series: &str) -> Result<u64> {
    let metrics = cluster.probe(index, "/metrics").await?;
    let mut lines = metrics.lines();
    let value = lines.find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    Ok(value.unwrap_or("0").trim().parse()?)
}

pub async fn evicted(cluster: &Cluster, index: usize, what: &str) -> Result<u64> {
    let series = format!("taskstore_evicted_total{{what=\"{what}\"}}");
    metric(cluster, index, &series).await
}

/// Waits until every member reports as many evictions as `missing` finds.
async fn accounts_for(cluster: &Cluster, what: &str, missing: impl AsyncFn() -> u64) {
    let agrees = async || {
        let missing = missing().await;
        for index in 0..cluster.members.len() {
            let counted = evicted(cluster, index, what).await?;
            ensure!(counted == missing, "{counted} counted, {missing} missing");
        }
        Ok(())
    };
    let what = format!("the count of evicted {what}");
    cluster.wait(&what, agrees).await.unwrap();
}

/// Returns a namespace that has a dead letter and a result.
pub async fn bystander(cluster: &Cluster) -> Tenant {
    let it = Tenant::new("bystander", cluster::endpoints(&[cluster]));
    it.fill(KEPT, 2, || task(KEPT_BYTES)).await;
    let leases = it.claim(KEPT, 2).await;
    it.settle(&leases[..1], |it| fail(it, KEPT_BYTES, true))
        .await;
    it.settle(&leases[1..], |it| complete(it, KEPT_BYTES)).await;
    it
}

/// Repeats `round` until `main` has ended. The last round is not cancelled, so the ledgers stay exact.
pub async fn repeat_during(main: impl Future<Output = ()>, round: impl AsyncFn()) {
    let has_ended = Cell::new(false);
    let main = async {
        main.await;
        has_ended.set(true);
    };
    let rounds = async {
        while !has_ended.get() {
            round().await;
        }
    };
    tokio::join!(main, rounds);
}

pub async fn serves_during(bystander: &Tenant, load: impl Future<Output = ()>) {
    let round = async || {
        bystander.round_trip().await;
        sleep(BYSTANDER_INTERVAL).await;
    };
    repeat_during(load, round).await;
}

pub async fn snapshot_all(cluster: &Cluster) {
    for snapshot in join_all((0..3).map(|index| cluster.snapshot(index))).await {
        snapshot.unwrap();
    }
}

pub async fn count(tenant: &Tenant, queue: &str, matches: impl Fn(&v1::Task) -> bool) -> u64 {
    let request = v1::ListRequest {
        namespace: tenant.namespace.clone(),
        queue: queue.into(),
        page_size: 1_000,
        view: v1::View::Full.into(),
        ..Default::default()
    };
    let mut count = 0;
    let read = |page: v1::ListResponse| count += page.tasks.into_iter().filter(&matches).count();
    tenant.client.pages(request, read).await.unwrap();
    count as u64
}

async fn queues(tenant: &Tenant) -> Vec<(String, v1::QueueStatsResponse)> {
    let request = v1::ListQueuesRequest {
        namespace: tenant.namespace.clone(),
        page_size: 1_000,
        ..Default::default()
    };
    let mut queues = Vec::new();
    let read = |page: v1::ListQueuesResponse| queues.extend(page.queues);
    tenant.client.pages(request, read).await.unwrap();
    let named = |it: v1::ListedQueue| (it.queue, it.stats.unwrap());
    queues.into_iter().map(named).collect()
}

async fn missing_completed(tenant: &Tenant) -> u64 {
    let retained: u64 = queues(tenant).await.iter().map(|it| it.1.completed).sum();
    tenant.ledger.borrow().completed - retained
}

/// Empties the namespace, and fails if anything in the ledger is missing. Records go last, so that the tasks are
/// drained from a full namespace.
async fn drain(tenant: &Tenant) {
    let act = |action: v1::Action| v1::ActRequest {
        namespace: tenant.namespace.clone(),
        action: action.into(),
        ..Default::default()
    };
    let schedules = std::mem::take(&mut tenant.ledger.borrow_mut().schedules);
    for name in schedules {
        let namespace = tenant.namespace.clone();
        let request = v1::DeleteScheduleRequest { namespace, name };
        assert!(tenant.call(request).await.deleted, "a lost schedule");
    }
    let to_delete = std::mem::take(&mut tenant.ledger.borrow_mut().to_delete);
    for ids in to_delete.chunks(250) {
        let (ids, delete) = (ids.into(), act(v1::Action::Delete));
        for item in tenant.call(v1::ActRequest { ids, ..delete }).await.results {
            let is_found = matches!(item.result, Some(v1::act_result::Result::Done(_)));
            assert!(is_found, "{item:?}");
        }
    }
    for (queue, _) in queues(tenant).await {
        let mut retry = act(v1::Action::Run);
        retry.filter = Some(v1::Filter {
            queue: queue.clone(),
            states: vec![v1::TaskState::Retryable.into()],
            ..Default::default()
        });
        while tenant.call(retry.clone()).await.more {}
        tenant.complete_all(&queue).await;
    }
    assert_eq!(tenant.ledger.borrow().unfinished.len(), 0, "lost tasks");

    let request = v1::ListRecordsRequest {
        namespace: tenant.namespace.clone(),
        page_size: 1_000,
        ..Default::default()
    };
    let mut found = BTreeMap::new();
    let size = |record: v1::Record| (record.key, record.value.len());
    let read = |page: v1::ListRecordsResponse| found.extend(page.records.into_iter().map(size));
    tenant.client.pages(request, read).await.unwrap();
    for (key, bytes) in &tenant.ledger.borrow().records {
        assert_eq!(found.get(key), Some(bytes), "the record {key}");
    }
    tenant.delete_records(&tenant.keys("")).await;
}

/// Call this after the load. It drains the tenant's namespace.
pub async fn check(cluster: &Cluster, tenant: &Tenant, bystander: &Tenant) {
    let is_whole = |task: &v1::Task| match task.state() {
        v1::TaskState::Discarded => [task.error.len(), task.payload.len()] == [KEPT_BYTES; 2],
        _ => task.result.len() == KEPT_BYTES,
    };
    let kept = count(bystander, KEPT, is_whole).await;
    assert_eq!(kept, 2, "the bystander's dead letter and result");
    let awaited = count(tenant, FAN_IN, |it| it.result.len() == RESULT_BYTES).await;
    assert_eq!(awaited, tenant.ledger.borrow().awaited_results);

    let is_truncated = |it: &v1::Task| it.error.len() <= 32 && it.error.ends_with('…');
    let lost_history = |it: &v1::Task| !it.error.is_empty() && it.errors.is_empty();
    let lost = async || {
        let mut lost = count(tenant, FAILURES, is_truncated).await;
        for queue in [FAILURES, FAN_IN, PROGRESS] {
            lost += count(tenant, queue, lost_history).await;
        }
        lost
    };
    accounts_for(cluster, "errors", lost).await;
    let stored = count(tenant, PROGRESS, |it| !it.progress.is_empty()).await;
    let dropped = tenant.ledger.borrow().progress_reports - stored;
    accounts_for(cluster, "progress", async || dropped).await;

    serves_during(bystander, drain(tenant)).await;
    tenant.round_trip().await;
    assert_eq!(missing_completed(bystander).await, 0);
    accounts_for(cluster, "tasks", async || missing_completed(tenant).await).await;

    // Clients cannot count tombstones, but a watch from the start fails once one is gone.
    let watch = v1::ChangesRequest {
        namespace: tenant.namespace.clone(),
        ..Default::default()
    };
    let deleted = tenant.ledger.borrow().deleted_records;
    let tombstones = async || {
        let counted = evicted(cluster, 0, "tombstones").await.unwrap();
        match tenant.client.call(watch.clone()).await {
            Err(error) if error.reason() == "COMPACTED" => counted.clamp(1, deleted),
            changes => changes.map(|_| 0).unwrap(),
        }
    };
    accounts_for(cluster, "tombstones", tombstones).await;

    let agree = async || {
        let rafts = join_all((0..cluster.members.len()).map(|index| cluster.raft(index))).await;
        let states = Vec::from_iter(rafts.iter().map(|it| (it.applied_index, &it.state_hash)));
        ensure!(states.iter().all(|it| *it == states[0]), "{states:?}");
        Ok(())
    };
    cluster.wait("equal state hashes", agree).await.unwrap();
    for index in 0..cluster.members.len() {
        cluster.until_metric(index, "taskstore_memory_full 0").await;
    }
}
