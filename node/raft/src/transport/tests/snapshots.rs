//! Tests the transfer of snapshots: each chunk has its own timeout, and a broken transfer continues where it stopped.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use openraft::RaftNetworkFactory;
use openraft::errors::{ReplicationClosed, StreamingError};
use openraft::network::{NetSnapshot, RPCOption};
use tokio::time::timeout;

use super::rig::{CLUSTER, Member, SOON, id, options, snapshot_of, vote};
use crate::certs::Authority;
use crate::transport::Options;
use limits::SNAPSHOT_CHUNK_BYTES;

fn data(chunks: usize) -> Bytes {
    (0..chunks * SNAPSHOT_CHUNK_BYTES + 77)
        .map(|n| (n / 1000) as u8)
        .collect::<Vec<u8>>()
        .into()
}

/// Returns a leader and a follower that has already heard a heartbeat.
async fn pair(options: Options) -> (Member, Member) {
    let authority = Authority::new(CLUSTER).unwrap();
    let leader = Member::start_with(&authority, 1, options.clone()).await;
    let follower = Member::start_with(&authority, 2, options).await;
    follower.peers.record_leader(id(1));
    (leader, follower)
}

#[tokio::test]
async fn a_snapshot_transfer_may_outlast_the_chunk_timeout() {
    let per_chunk = Duration::from_millis(1500);
    let (leader, follower) = pair(Options {
        chunk_timeout: per_chunk,
        ..options()
    })
    .await;
    *follower.raft.sink.slow.lock().unwrap() = Duration::from_millis(400);
    let mut client = leader
        .factory()
        .new_snapshot_client(id(2), &follower.name)
        .await;
    let data = data(4);
    // openraft's own timeout would have to cover the whole transfer.
    let option = RPCOption::new(Duration::from_millis(100));
    let sent = client.full_snapshot(
        vote(1, 1),
        snapshot_of(&data),
        std::future::pending(),
        option,
    );
    assert_eq!(sent.await.unwrap().vote, vote(1, 1));
    let installed = follower.raft.installed.lock().unwrap();
    let (with, meta, arrived) = &installed[0];
    assert_eq!((*with, meta), (vote(1, 1), &snapshot_of(&data).meta));
    assert!(*arrived == data);
}

#[tokio::test]
#[ignore = "slow"]
async fn an_install_advances_by_the_receivers_work_and_not_by_its_keep_alives() {
    let (leader, follower) = pair(options()).await;
    let mut factory = leader.factory();
    let mut client = factory.new_snapshot_client(id(2), &follower.name).await;
    let (cancel, option) = (std::future::pending(), RPCOption::new(SOON));
    let sent = client.full_snapshot(vote(1, 1), snapshot_of(&data(0)), cancel, option);
    let sink = &follower.raft.sink;
    let hung = sink.finishing.lock().await;
    let advanced_at = || leader.peers.lagging().transfers(id(2)).advanced_at;
    let observed = async {
        let mut work = sink.work.subscribe();
        drop(work.wait_for(|(_, calls)| *calls >= 1).await);
        let stored_at = advanced_at();
        // The first keep-alive has had a second to arrive.
        drop(work.wait_for(|(_, calls)| *calls >= 3).await);
        assert_eq!(advanced_at(), stored_at);
        sink.work.send_modify(|(done, _)| *done += 1);
        while advanced_at() == stored_at {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        drop(hung);
    };
    let both = timeout(SOON, async { tokio::join!(sent, observed) }).await;
    both.expect("the work is reported").0.unwrap();
}

#[tokio::test]
async fn an_interrupted_transfer_resumes_where_it_stopped() {
    let (leader, follower) = pair(options()).await;
    follower.raft.sink.fails_at.store(4, Ordering::SeqCst);
    let mut client = leader
        .factory()
        .new_snapshot_client(id(2), &follower.name)
        .await;
    let data = data(6);
    let option = || RPCOption::new(SOON);
    let broken = client
        .full_snapshot(
            vote(1, 1),
            snapshot_of(&data),
            std::future::pending(),
            option(),
        )
        .await;
    assert!(
        matches!(
            broken,
            Err(StreamingError::Unreachable(_) | StreamingError::Network(_))
        ),
        "{broken:?}"
    );
    assert_eq!(follower.raft.sink.chunks.lock().unwrap().len(), 3);
    client
        .full_snapshot(
            vote(1, 1),
            snapshot_of(&data),
            std::future::pending(),
            option(),
        )
        .await
        .unwrap();
    let chunks = follower.raft.sink.chunks.lock().unwrap().clone();
    assert_eq!(
        chunks.iter().sum::<usize>(),
        data.len(),
        "no byte was sent twice"
    );
    assert!(follower.raft.installed.lock().unwrap()[0].2 == data);
}

#[tokio::test]
async fn a_stalled_transfer_does_not_block_the_next_leader() {
    let authority = Authority::new(CLUSTER).unwrap();
    let start = |n| Member::start_with(&authority, n, options());
    let (old, follower, new) = tokio::join!(start(1), start(2), start(3));
    let send = async |leader: &Member, vote, data: &Bytes| {
        let mut factory = leader.factory();
        let mut client = factory.new_snapshot_client(id(2), &follower.name).await;
        let (cancel, option) = (std::future::pending(), RPCOption::new(SOON));
        let sent = client.full_snapshot(vote, snapshot_of(data), cancel, option);
        sent.await.is_ok()
    };
    let (old_data, new_data) = (data(8), data(0));

    follower.peers.record_leader(id(1));
    // Its connection stays open once it is no longer polled.
    let mut stalled = Box::pin(send(&old, vote(1, 1), &old_data));
    while follower.raft.sink.chunks.lock().unwrap().is_empty() {
        assert!(futures::poll!(&mut stalled).is_pending());
        tokio::task::yield_now().await;
    }
    follower.peers.record_leader(id(1));
    assert!(!send(&new, vote(2, 3), &new_data).await, "one at a time");

    follower.peers.record_leader(id(3));
    let retries = async { while !send(&new, vote(2, 3), &new_data).await {} };
    timeout(SOON, retries).await.expect("it is accepted");
    assert!(follower.raft.installed.lock().unwrap()[0].2 == new_data);
}

#[tokio::test]
async fn empty_and_cancelled_snapshots_end_cleanly() {
    let (leader, follower) = pair(options()).await;
    let mut client = leader
        .factory()
        .new_snapshot_client(id(2), &follower.name)
        .await;
    let empty = Bytes::new();
    let option = || RPCOption::new(SOON);
    client
        .full_snapshot(
            vote(1, 1),
            snapshot_of(&empty),
            std::future::pending(),
            option(),
        )
        .await
        .unwrap();

    *follower.raft.sink.slow.lock().unwrap() = Duration::from_millis(200);
    let cancel = async {
        tokio::time::sleep(Duration::from_millis(50)).await;
        ReplicationClosed::new("another leader")
    };
    let sent = timeout(
        SOON,
        client.full_snapshot(vote(1, 1), snapshot_of(&data(8)), cancel, option()),
    );
    assert!(matches!(
        sent.await.unwrap(),
        Err(StreamingError::Closed(_))
    ));
    assert_eq!(follower.raft.installed.lock().unwrap().len(), 1);
}
