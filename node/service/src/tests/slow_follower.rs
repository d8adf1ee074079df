//! Tests a follower that replicates more slowly than clients write.

use tokio::time::timeout;

use super::sustained_load::with_snapshots;
use raft::testing::cluster::{Cluster, LARGE_BYTES, SOON, large};
use raft::testing::links::LinkState;

/// Enough to fill the log of each member three times. Four entries fit into a segment.
const ENTRIES: usize = 800;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_slow_follower_gets_a_snapshot_before_the_leaders_log_is_full() {
    let cluster = Cluster::wired(3).await;
    let leader = cluster.leader().await;
    let slow = (1..=3).find(|n| *n != leader).unwrap();
    cluster.links.set(leader, slow, LinkState::Slow);
    let jobs = with_snapshots(&cluster);

    let member = cluster.member(leader);
    let entry = large();
    let mut last = 0;
    for number in 0..ENTRIES {
        // Creates are throttled while a snapshot is due.
        let turn = timeout(SOON, member.log.budget().acquire(LARGE_BYTES));
        let disk = member.log.disk().unwrap();
        assert!(turn.await.is_ok(), "entry {number}: {disk:?}");
        let written = timeout(SOON, member.raft.client_write(entry.clone()));
        last = written.await.expect("committed").unwrap().log_id.index;
    }

    cluster.links.set(leader, slow, LinkState::Whole);
    cluster.applied(slow, last).await;
    let follower = &cluster.member(slow).store;
    let hash = |store: &storage::shared_state::SharedState| store.read(|state| state.hash());
    assert_eq!(hash(follower), hash(&member.store));
    drop(jobs);
}
