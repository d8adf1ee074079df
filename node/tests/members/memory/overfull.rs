//! Tests that a store without budgets opens whole, although it holds more than the budget that it gets. It needs no
//! cgroup.
//!
//! Commit 5619874a wrote the archive, at level 6, with one member that was then killed. Its clock was set to the year
//! 2100, so that no finished task expires. It has the usual bystander, and the namespace that `flood` describes.

use overload::tenant::{BALLAST_BYTES, Tenant, task};
use overload::workloads::{FAILURES, RESULT_BYTES};
use taskstore_api::v1;

use super::promises::{check, count, evicted};
use crate::data_directories::archive;
use crate::support::Cluster;

/// The budget is 13 MiB.
const MEMORY_LIMIT: &str = "--memory-limit=128Mi";
const ERROR_BYTES: usize = 4_096;

/// Returns the namespace with what the store has acknowledged in it. 22 MiB are protected, and 7 MiB are history.
fn flood(cluster: &Cluster) -> Tenant {
    let tenant = Tenant::new("flood", cluster.endpoints(&[0]));
    let mut ledger = tenant.ledger.borrow_mut();
    for number in 1..=64 {
        let key = format!("ballast/{number:036}");
        ledger.records.insert(key, BALLAST_BYTES);
    }
    // Each has failed once, and every tenth is a dead letter.
    for number in 0..200 {
        let id = format!("failure-{number}");
        match number % 10 {
            0 => ledger.delete_later(&id),
            _ => ledger.created(id, 1_000),
        }
    }
    // The parent has yet to read the results of its 100 children. The queue `results` has 100 more.
    ledger.created("parent".into(), 0);
    (ledger.awaited_results, ledger.completed) = (100, 200);
    drop(ledger);
    tenant
}

async fn start_overfull(cluster: &mut Cluster) {
    cluster.start_with(0, &[MEMORY_LIMIT.into()]);
    let is_overfull = |status: &v1::MemberStatus| {
        let memory = status.capacity.as_ref().and_then(|it| it.memory);
        memory.is_some_and(|it| it.used_bytes > it.budget_bytes)
    };
    cluster.until(0, |it| it.ready && is_overfull(it)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_overfull_store_of_level_6_opens_whole() {
    let mut cluster = archive::volume("level-6-overfull");
    start_overfull(&mut cluster).await;
    cluster.snapshot(0).await.unwrap();
    start_overfull(&mut cluster).await;

    let tenant = flood(&cluster);
    let bystander = Tenant::new("bystander", cluster.endpoints(&[0]));
    bystander.ledger.borrow_mut().completed = 1;
    assert!(!tenant.create("late", vec![task(0)]).await);
    assert_eq!(
        count(&tenant, "results", |it| it.result.len() == RESULT_BYTES).await,
        100
    );
    assert_eq!(
        count(&tenant, FAILURES, |it| it.error.len() == ERROR_BYTES).await,
        200
    );
    for what in ["tasks", "errors"] {
        assert_eq!(evicted(&cluster, 0, what).await.unwrap(), 0);
    }
    // An overfull store has no room for the bystander either.
    tenant.delete_records(&tenant.keys("ballast/")[4..]).await;
    check(&cluster, &tenant, &bystander).await;
}
