//! Tests a cluster of two versions, and a feature level that one of them does not support.

use crate::testing::cluster::{Cluster, raise};
use state::model::Level;
use storage::version::feature_level_known;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mixed_versions_serve_and_the_older_member_stops_before_the_new_level() {
    let next = feature_level_known().next();
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    cluster.write(leader, "before").await;
    for n in [1, 2] {
        cluster.stop(n).await;
        cluster.feature_levels.insert(n, next);
        cluster.run(n).await;
    }
    // Member 3 is stopped so that one of the others leads.
    cluster.stop(3).await;
    let leader = cluster.leader_among(&[1, 2]).await;
    cluster.run(3).await;
    let mixed = cluster.write(leader, "mixed").await;
    for n in 1..=3 {
        cluster.applied(n, mixed).await;
    }

    let raised = cluster.member(leader).raft.client_write(raise(next));
    raised.await.unwrap();
    let ended = cluster.member(3).consensus.ended().await;
    let words = format!("feature level {next} is not supported");
    assert!(ended.contains(&words), "{ended}");
    let level = |cluster: &Cluster, n| {
        let store = &cluster.member(n).store;
        store.read(|state| state.feature_level())
    };
    assert_eq!(level(&cluster, 3), Level::FIRST, "the level of a new store");
    let after = cluster.write(leader, "after").await;

    cluster.stop(3).await;
    cluster.feature_levels.insert(3, next);
    cluster.run(3).await;
    let mut hashes = Vec::new();
    for n in 1..=3 {
        cluster.applied(n, after).await;
        assert_eq!(level(&cluster, n), next);
        hashes.push(cluster.member(n).store.read(|state| state.hash()));
    }
    hashes.dedup();
    assert_eq!(hashes.len(), 1, "nothing was lost or done twice");
}
