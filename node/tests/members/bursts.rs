//! Tests that a burst of large claims delivers every task, although their responses exceed a member's buffers.

use overload::bursts::{CONSUMERS, http_burst, sqs_burst};
use overload::tenant::Tenant;

use crate::support::Cluster;

/// Returns the tenant of a member, and a wait for its consumers.
pub async fn consumers(cluster: &Cluster, index: usize) -> (Tenant, impl AsyncFn()) {
    let leader = cluster.leader().await;
    let line = format!("taskstore_waiters {CONSUMERS}");
    let are_waiting = async move || cluster.until_metric(leader, &line).await;
    (
        Tenant::new("burst", cluster.endpoints(&[index])),
        are_waiting,
    )
}

async fn small_member() -> Cluster {
    let mut cluster = Cluster::without_members("bursts");
    cluster.arguments = vec!["--memory-limit=512MiB".into()];
    cluster.add_founders(1).unwrap();
    cluster.bootstrap().await.unwrap();
    cluster
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn all_messages_reach_their_sqs_consumers() {
    let cluster = small_member().await;
    let (tenant, are_waiting) = consumers(&cluster, 0).await;
    sqs_burst(&tenant, are_waiting).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn all_tasks_reach_their_http_workers() {
    let cluster = small_member().await;
    let (tenant, are_waiting) = consumers(&cluster, 0).await;
    http_burst(&tenant, are_waiting).await;
}
