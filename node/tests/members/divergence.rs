//! Tests that the members' status shows a member whose state differs.

use crate::support::{Cluster, FAULTY, Hashes, create, plant};

#[tokio::test(flavor = "multi_thread")]
async fn a_planted_difference_shows_in_the_state_hashes_and_blocks_nothing() {
    let mut cluster = Cluster::blank(3);
    (0..3).for_each(|index| cluster.start_binary(index, FAULTY));
    cluster.bootstrap().await.unwrap();
    let (client, mut hashes) = (cluster.client(&[0, 1, 2]), Hashes::default());
    client.create(create("before")).await.unwrap();
    hashes.compare_idle(&cluster).await.unwrap();

    client.create(plant("difference-2")).await.unwrap();
    client.create(create("after")).await.unwrap();
    let error = hashes.compare_idle(&cluster).await.unwrap_err().to_string();
    assert!(error.contains("differ at entry"), "{error}");
    assert!(cluster.status(1).await.ready);
    let metrics = cluster.probe(1, "/metrics").await.unwrap();
    let mut lines = metrics.lines();
    let timed = lines.find_map(|line| line.strip_prefix("taskstore_apply_seconds_count "));
    assert_ne!(timed.unwrap().trim(), "0");
}
