//! Tests that this release finds, follows and takes over the stores in a bucket that an earlier one has written.

use std::time::Duration;

use cluster::Bucket;
use taskstore_api::v1::{self, Promotion};

use crate::support::{CLUSTER, Cluster, create, get, new_bucket};

/// A store of the binary that this variable names, called `shop/demo`, with one task in its backup and one in its log.
async fn earlier_store(variable: &str, bucket: &Bucket) -> Cluster {
    let mut store = Cluster::blank(1);
    store.start_binary(0, &std::env::var(variable).unwrap());
    store.format(0).await.unwrap();
    let voters = vec![v1::Member {
        id: store.members[0].id,
        name: "demo-1-1.demo-peers.shop.svc".into(),
    }];
    let mut admin = store.admin(0).await;
    admin
        .initialize(v1::InitializeRequest { voters })
        .await
        .unwrap();
    store.until_ready(0).await;
    for id in ["in-backup", "in-log"] {
        store.client(&[0]).create(create(id)).await.unwrap();
        store.allow_takeover(bucket.destination()).await;
    }
    store
}

async fn take_over(variable: &str, promotion: Promotion) {
    let bucket = new_bucket();
    let mut earlier = earlier_store(variable, &bucket).await;
    let mut standby = Cluster::standby("new", &bucket, &[]);
    standby.timeout = Duration::from_mins(5);
    standby.until_following().await;
    let search = v1::FindPredecessorsRequest {
        destination: Some(bucket.destination()),
        store: "shop/demo".into(),
        ..Default::default()
    };
    let predecessors = async |cluster: &Cluster| {
        let found = cluster
            .admin(0)
            .await
            .find_predecessors(search.clone())
            .await;
        let found = found.unwrap().into_inner().predecessors.into_iter();
        Vec::from_iter(found.map(|it| it.cluster_id))
    };
    assert_eq!(predecessors(&standby).await, [CLUSTER]);

    if promotion == Promotion::Recovery {
        earlier.kill(0);
    }
    let facts = standby.take_over(promotion).await;
    assert_eq!(facts.lossless, promotion == Promotion::Switchover);
    for id in ["in-backup", "in-log"] {
        standby.client(&[0]).get(get(id)).await.unwrap();
    }
    assert_eq!(predecessors(&standby).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify upgrade runs this with the binaries that TASKSTORE_LEVEL_6 to TASKSTORE_LEVEL_9 name"]
async fn the_stores_of_earlier_releases_are_recovered_and_switched_over() {
    let promotions =
        |variable| [Promotion::Recovery, Promotion::Switchover].map(|it| take_over(variable, it));
    let all = [
        "TASKSTORE_LEVEL_6",
        "TASKSTORE_LEVEL_7",
        "TASKSTORE_LEVEL_8",
        "TASKSTORE_LEVEL_9",
    ]
    .into_iter()
    .flat_map(promotions);
    futures::future::join_all(all).await;
}
