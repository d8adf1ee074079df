//! Tests the upgrade of a store that holds more than its new budget. It needs no cgroup.

use overload::tenant::{Tenant, complete, create_in, fail, task};
use overload::workloads::{FAILURES, FAN_IN, RESULT_BYTES};
use storage::version::feature_level_known;
use taskstore_api::v1;

use super::promises::{bystander, check, count, evicted};
use crate::levels::until_peers_support;
use crate::support::{Cluster, TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify memory --all runs this with the binary that TASKSTORE_LEVEL_6 names"]
async fn an_overfull_store_of_level_6_opens_whole() {
    let earlier = std::env::var("TASKSTORE_LEVEL_6").unwrap();
    let mut cluster = Cluster::blank(3);
    let timeouts = ["--election-ms-min=3000", "--election-ms-max=5000"];
    cluster.arguments.extend(timeouts.map(String::from));
    for index in 0..3 {
        cluster.start_binary(index, &earlier);
    }
    cluster.bootstrap().await.unwrap();
    let tenant = Tenant::new("flood", cluster.leader_first().await.unwrap());
    let bystander = bystander(&cluster).await;

    // 22 MiB are protected and 7 MiB are history.
    for _ in 0..16 {
        assert!(tenant.add_ballast().await);
    }
    tenant.fill(FAILURES, 200, || task(1_000)).await;
    let leases = tenant.claim(FAILURES, 200).await;
    tenant
        .settle(&leases, |it| fail(it, 4_096, it.id.ends_with('0')))
        .await;
    let parent = task(0);
    let child = |_| v1::NewTask {
        parent: parent.id.clone(),
        ..task(0)
    };
    let children = (0..100).map(child).map(|it| create_in(FAN_IN, it));
    let first = [create_in("parents", parent.clone())];
    assert!(tenant.write(first.into_iter().chain(children)).await);
    tenant.fill("results", 100, || task(0)).await;
    for queue in [FAN_IN, "results"] {
        let action = |lease: &v1::Lease| complete(lease, RESULT_BYTES);
        let handle = async |leases: &[v1::Lease]| tenant.settle(leases, action).await;
        tenant.work(queue, 40, handle).await;
    }
    tenant.ledger.borrow_mut().awaited_results = 100;

    for index in 0..3 {
        // Until the level is raised, a leader with this limit would evict by the rules of level 6. The budget is 13 MiB.
        let limit = [
            "--memory-limit=0",
            "--memory-limit=0",
            "--memory-limit=128Mi",
        ][index];
        cluster.make_leader(usize::from(index == 0)).await;
        cluster.terminate(index);
        assert!(cluster.exit(index, TIMEOUT).await.success());
        cluster.start_with(index, &[limit.into()]);
        cluster.until_ready(index).await;
    }
    let level = feature_level_known().0;
    assert_eq!(
        until_peers_support(&cluster, 0, level).await.feature_level,
        6
    );
    cluster.raise_feature_level(0, level).await.unwrap();
    let is_overfull = |status: &v1::MemberStatus| {
        let memory = status.capacity.as_ref().and_then(|it| it.memory);
        memory.is_some_and(|it| it.used_bytes > it.budget_bytes)
    };
    cluster.until(0, is_overfull).await;
    cluster.snapshot(2).await.unwrap();
    cluster.start_with(2, &["--memory-limit=128Mi".into()]);
    cluster.until(2, |it| it.ready && is_overfull(it)).await;

    assert!(!tenant.create("late", vec![task(0)]).await);
    assert_eq!(
        count(&tenant, "results", |it| it.result.len() == RESULT_BYTES).await,
        100
    );
    assert_eq!(
        count(&tenant, FAILURES, |it| it.error.len() == 4_096).await,
        200
    );
    for what in ["tasks", "errors"] {
        assert_eq!(evicted(&cluster, 0, what).await.unwrap(), 0);
    }
    // An overfull store has no room for the bystander either.
    tenant.delete_records(&tenant.keys("ballast/")[4..]).await;
    check(&cluster, &tenant, &bystander).await;
}
