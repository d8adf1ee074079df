//! Tests a follower that replicates more slowly than clients write.

use tokio::time::timeout;

use super::sustained_load::with_snapshots;
use raft::testing::cluster::{Cluster, SOON, entry};
use raft::testing::links::LinkState;
use state::commands::Command;
use state::legacy::LegacyCreate;
use state::model::NewTask;
use state::testing::{name, task};
use storage::types::EntryBytes;

/// Enough to fill the log of each member three times. Four entries fit into a segment.
const ENTRIES: usize = 800;
const ENTRY_BYTES: usize = 60 << 10;

/// Returns a large entry that changes nothing if it is repeated, so that the state stays small.
fn large() -> EntryBytes {
    let payload = vec![7; ENTRY_BYTES];
    entry(Command::Create(LegacyCreate {
        namespace: name("ns"),
        queue: name("q"),
        tasks: vec![NewTask {
            payload_hash: state::model::payload_hash(&payload),
            payload: payload.into(),
            ..task("large")
        }],
    }))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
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
        let turn = timeout(SOON, member.log.budget().acquire(ENTRY_BYTES));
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
