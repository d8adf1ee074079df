//! Tests when a leader reports another member as caught up.

use cluster::member_id;
use taskstore_api::v1;

use crate::support::{Cluster, create};

#[tokio::test(flavor = "multi_thread")]
async fn a_learner_is_caught_up_only_once_it_has_the_few_large_entries() {
    let mut cluster = Cluster::serving(1).await;
    let client = cluster.client(&[0]);
    for number in 0..60 {
        let mut request = create(&format!("t{number}"));
        request.task.as_mut().unwrap().payload = vec![number; 1 << 20].into();
        client.create(request).await.unwrap();
    }
    let written = cluster.raft(0).await.last_log_index;
    // A follower may lack the last second of a term, but nothing from before it.
    cluster.kill(0);
    cluster.start(0);
    cluster.until_ready(0).await;

    let learner = cluster.add(member_id(1, 2)).unwrap();
    cluster.start(learner);
    cluster.format(learner).await.unwrap();
    cluster.add_learners(0, &[learner]).await.unwrap();
    let is_caught_up = |peer: &v1::PeerStatus| peer.health() == v1::PeerHealth::CaughtUp;
    cluster
        .until_raft(0, |raft| raft.peers.iter().any(is_caught_up))
        .await;
    let received = cluster.raft(learner).await.last_log_index;
    assert!(
        received >= written,
        "it has {received} of {written} entries"
    );
}
