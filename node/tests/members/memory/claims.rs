//! Tests claims whose responses would not fit into a member's memory together.

use futures::future::join_all;
use overload::bursts::{http_burst, sqs_burst};
use overload::tenant::{Tenant, task};
use taskstore_api::v1;

use super::limited::{LIMIT_BYTES, Limited};
use crate::bursts::consumers;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify memory runs this as root"]
async fn a_burst_through_a_follower_and_one_through_the_leader() {
    let test = async |limited: &mut Limited| {
        let cluster = &limited.cluster;
        let (tenant, are_waiting) = consumers(cluster, cluster.follower().await.unwrap()).await;
        sqs_burst(&tenant, are_waiting).await;
        let (tenant, are_waiting) = consumers(cluster, cluster.leader().await).await;
        http_burst(&tenant, are_waiting).await;
    };
    Limited::serving(LIMIT_BYTES, &[]).await.watch(test).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify memory runs this as root"]
async fn one_claim_id_for_many_queues() {
    let test = async |limited: &mut Limited| {
        let tenant = Tenant::new("flood", limited.cluster.leader_first().await.unwrap());
        let queues = Vec::from_iter((0..v1::bounds::CLAIM_QUEUES_MAX).map(|it| it.to_string()));
        for queue in &queues {
            tenant.fill(queue, 1_000, || task(0)).await;
        }
        let reuse = |queues: &[String]| {
            tenant.client.call(v1::ClaimRequest {
                namespace: tenant.namespace.clone(),
                queues: queues.to_vec(),
                max_tasks: 1_000,
                lease_ms: 3_600_000,
                claim_id: "reused".into(),
                ..Default::default()
            })
        };
        let each = queues.chunks(1).chain([&queues[..]; 100]);
        for result in join_all(each.map(reuse)).await {
            match result {
                Ok(response) => assert!(response.tasks.len() <= 1_000),
                Err(error) => assert_eq!(error.reason(), "TOO_LARGE", "{error}"),
            }
        }
    };
    Limited::serving(LIMIT_BYTES, &[]).await.watch(test).await;
}
