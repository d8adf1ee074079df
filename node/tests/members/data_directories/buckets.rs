//! Tests that a standby finds, follows and recovers the store in a bucket of each feature level.
//!
//! Each archive is the bucket of a one-member store `shop/demo` that allowed takeover and shipped its log, until it was
//! killed. The task `in-backup` is in its backup, and `in-log` only in its log.

use std::time::Duration;

use taskstore_api::v1::{self, Promotion};

use super::archive;
use crate::support::{CLUSTER, Cluster, get, new_bucket};

async fn is_recovered(name: &str) {
    let bucket = new_bucket();
    archive::extract(name, &bucket.path());
    let mut standby = Cluster::standby("new", &bucket, &[]);
    standby.timeout = Duration::from_mins(5);
    standby.until_following().await;
    let search = v1::FindPredecessorsRequest {
        destination: Some(bucket.destination()),
        store: "shop/demo".into(),
        ..Default::default()
    };
    let predecessors = async |cluster: &Cluster| {
        let mut admin = cluster.admin(0).await;
        let found = admin.find_predecessors(search.clone()).await.unwrap();
        let found = found.into_inner().predecessors.into_iter();
        Vec::from_iter(found.map(|it| it.cluster_id))
    };
    assert_eq!(predecessors(&standby).await, [CLUSTER]);

    assert!(!standby.take_over(Promotion::Recovery).await.lossless);
    for id in ["in-backup", "in-log"] {
        standby.client(&[0]).get(get(id)).await.unwrap();
    }
    assert_eq!(predecessors(&standby).await, [""; 0]);
}

/// Commits 5619874a, 96ce4550, 84ad05cd and b3aae4e5 wrote the archives. They share a test, because a recovery mostly
/// waits.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_buckets_of_levels_6_to_9_are_recovered() {
    let names = [6, 7, 8, 9].map(|level| format!("level-{level}-bucket"));
    futures::future::join_all(names.iter().map(|name| is_recovered(name))).await;
}
