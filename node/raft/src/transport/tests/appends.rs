//! The append stream: pipelining, ordered replies and isolated sessions.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use openraft::RaftNetworkFactory;
use openraft::errors::RPCError;
use openraft::network::{NetStreamAppend, RPCOption};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use tokio::time::timeout;

use super::rig::{CLUSTER, Member, SOON, append, id, log_id, options, pair};
use crate::certs::Authority;
use crate::network::Network;
use crate::transport::Options;
use storage::types::{MemberName, TypeConfig};

fn option() -> RPCOption {
    RPCOption::new(SOON)
}

/// Sends `input` on a new stream, and returns all replies.
async fn send_all(
    client: &mut Network<Bytes>,
    input: impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
) -> Vec<Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>> {
    let responses = client.stream_append(input, option()).await.unwrap();
    responses.collect().await
}

#[tokio::test]
async fn many_appends_are_in_flight_before_the_first_reply() {
    let (leader, follower) = pair().await;
    follower.raft.shut();
    let mut client = leader.factory().new_client(id(2), &follower.name).await;
    let payload = Bytes::from_static(b"work");
    let input = futures::stream::iter((0..32).map(move |index| append(index, &payload)));
    let mut responses = client.stream_append(input, option()).await.unwrap();
    // If only one request were in flight, the second one would never arrive.
    tokio::select! {
        _ = responses.next() => panic!("no response is expected yet"),
        () = follower.raft.appends(32) => {}
    }
    follower.raft.gate.add_permits(32);
    for index in 0..32 {
        let reply = timeout(SOON, responses.next())
            .await
            .unwrap()
            .unwrap()
            .unwrap();
        assert_eq!(reply, Ok(Some(log_id(1, index))));
    }
    assert!(responses.next().await.is_none());
    let indexes: Vec<u64> = follower
        .raft
        .appended
        .lock()
        .unwrap()
        .iter()
        .map(|r| r.entries[0].log_id.index)
        .collect();
    assert_eq!(indexes, (0..32).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_conflict_ends_the_stream_and_the_next_one_starts_clean() {
    let (leader, follower) = pair().await;
    follower.peers.record_leader(id(1));
    *follower.raft.conflicts_at.lock().unwrap() = Some(3);
    let mut client = leader.factory().new_client(id(2), &follower.name).await;
    let payload = Bytes::from_static(b"work");
    let from = |first: u64, payload: Bytes| {
        futures::stream::iter((first..first + 10).map(move |index| append(index, &payload)))
    };
    let responses = send_all(&mut client, from(0, payload.clone())).await;
    let responses: Vec<_> = responses.into_iter().map(Result::unwrap).collect();
    assert_eq!(responses.len(), 4);
    assert_eq!(
        responses[3],
        Err(AppendError::Conflict {
            log_id: log_id(1, 2),
            hint: None
        })
    );
    *follower.raft.conflicts_at.lock().unwrap() = None;
    let responses = send_all(&mut client, from(3, payload)).await;
    let expected: Vec<_> = (3..13)
        .map(|index| Ok(Ok(Some(log_id(1, index)))))
        .collect();
    assert_eq!(responses, expected);
}

#[tokio::test]
async fn replies_to_an_abandoned_stream_do_not_reach_the_next_one() {
    let (leader, follower) = pair().await;
    follower.raft.shut();
    let mut client = leader.factory().new_client(id(2), &follower.name).await;
    let payload = Bytes::from_static(b"work");
    {
        let payload = payload.clone();
        let input = futures::stream::iter((0..5).map(move |index| append(index, &payload)));
        let mut responses = client.stream_append(input, option()).await.unwrap();
        tokio::select! {
            _ = responses.next() => panic!("no response is expected yet"),
            () = follower.raft.appends(5) => {}
        }
    }
    follower.raft.gate.add_permits(100);
    let input = futures::stream::iter((20..25).map(move |index| append(index, &payload)));
    let expected: Vec<_> = (20..25)
        .map(|index| Ok(Ok(Some(log_id(1, index)))))
        .collect();
    assert_eq!(send_all(&mut client, input).await, expected);
}

#[tokio::test]
async fn a_large_entry_is_sent_and_an_oversized_one_fails_locally() {
    let (leader, follower) = pair().await;
    let mut client = leader.factory().new_client(id(2), &follower.name).await;
    let largest = Bytes::from(vec![7; limits::ENTRY_BYTES_MAX]);
    let input = futures::stream::iter([append(0, &largest)]);
    let responses = send_all(&mut client, input).await;
    assert!(matches!(responses[..], [Ok(Ok(_))]));
    let arrived = follower.raft.appended.lock().unwrap().pop().unwrap();
    assert_eq!(
        format!("{:?}", arrived.entries[0].payload),
        format!("{:?}", append(0, &largest).entries[0].payload)
    );

    let giant = Bytes::from(vec![7; limits::FRAME_BYTES_MAX]);
    let input = futures::stream::iter([append(1, &giant)]);
    let responses = send_all(&mut client, input).await;
    assert!(matches!(responses[..], [Err(_)]));
}

#[tokio::test]
async fn a_follower_that_dies_ends_the_stream_with_an_error() {
    let (leader, follower) = pair().await;
    follower.raft.shut();
    let mut client = leader.factory().new_client(id(2), &follower.name).await;
    let payload = Bytes::from_static(b"work");
    let input = futures::stream::iter([append(0, &payload)]).chain(futures::stream::pending());
    let mut responses = client.stream_append(input, option()).await.unwrap();
    tokio::select! {
        _ = responses.next() => panic!("no response is expected yet"),
        () = follower.raft.appends(1) => {}
    }
    follower.stop.cancel();
    assert!(
        timeout(SOON, responses.next())
            .await
            .unwrap()
            .unwrap()
            .is_err()
    );
    assert!(responses.next().await.is_none());
}

/// openraft applies its backoff inside the input, which is not polled while the peer is down.
#[tokio::test]
async fn an_unreachable_peer_is_dialled_with_backoff() {
    let (leader, _follower) = pair().await;
    let away = MemberName("127.0.0.1:1".into());
    let mut client = leader.factory().new_client(id(9), &away).await;
    let begun = tokio::time::Instant::now();
    for _ in 0..6 {
        let input = futures::stream::pending::<AppendEntriesRequest<TypeConfig>>();
        assert!(client.stream_append(input, option()).await.is_err());
    }
    let doubled = options().retry_first * (1 + 2 + 4);
    assert!(
        begun.elapsed() >= doubled / 2,
        "six attempts took {:?}",
        begun.elapsed()
    );
}

/// Returns a request that only says that entry `index` is committed.
fn commit(index: u64) -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest {
        prev_log_id: Some(log_id(1, index)),
        leader_commit: Some(log_id(1, index)),
        entries: Vec::new(),
        ..append(index, &Bytes::new())
    }
}

#[tokio::test]
async fn a_commit_is_sent_with_the_next_entries_unless_the_follower_waits_for_it() {
    let authority = Authority::new(CLUSTER).unwrap();
    let never = Options {
        commit_delay: 2 * SOON,
        ..options()
    };
    let leader = Member::start_with(&authority, 1, never).await;
    let follower = Member::start(&authority, 2).await;
    let mut client = leader.factory().new_client(id(2), &follower.name).await;
    let (sender, input) = futures::channel::mpsc::unbounded();
    let send = |request| sender.unbounded_send(request).unwrap();
    let mut responses = client.stream_append(input, option()).await.unwrap();
    for index in 0..3 {
        send(append(index, &Bytes::new()));
        timeout(SOON, responses.next()).await.unwrap();
        send(commit(index));
    }
    let commits = || follower.raft.commits.load(Ordering::SeqCst);
    assert_eq!(commits(), 0);
    let _awaiting = follower.peers.awaiting();
    tokio::select! {
        _ = responses.next() => {}
        () = follower.raft.arrived(|| commits() == 1) => {}
    }
    assert_eq!(commits(), 1);
}

#[tokio::test]
async fn a_commit_without_further_entries_is_sent_after_a_short_delay() {
    let (leader, follower) = pair().await;
    let mut client = leader.factory().new_client(id(2), &follower.name).await;
    let (sender, input) = futures::channel::mpsc::unbounded();
    let mut responses = client.stream_append(input, option()).await.unwrap();
    for request in [append(0, &Bytes::new()), commit(0)] {
        sender.unbounded_send(request).unwrap();
        let reply = timeout(SOON, responses.next()).await.unwrap();
        assert_eq!(reply.unwrap().unwrap(), Ok(Some(log_id(1, 0))));
    }
    assert_eq!(follower.raft.commits.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn a_reply_from_before_a_read_does_not_count_for_a_later_commit() {
    let (leader, follower) = pair().await;
    let mut client = leader.factory().new_client(id(2), &follower.name).await;
    let input = futures::stream::iter([append(0, &Bytes::new()), commit(0)]);
    let input = input.inspect(|_| crate::transport::in_flight::begin_read());
    let replies = send_all(&mut client, input).await;
    assert!(matches!(replies[..], [Ok(Ok(Some(_)))]), "{replies:?}");
    assert_eq!(follower.raft.commits.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn a_follower_with_a_full_log_accepts_entries_later() {
    let (leader, follower) = pair().await;
    follower.raft.is_full.store(true, Ordering::SeqCst);
    let mut client = leader.factory().new_client(id(2), &follower.name).await;
    let input = futures::stream::iter([append(0, &Bytes::new())]);
    let mut responses = client.stream_append(input, option()).await.unwrap();
    let early = timeout(Duration::from_millis(200), responses.next()).await;
    assert!(early.is_err() && follower.raft.appended.lock().unwrap().is_empty());
    follower.raft.is_full.store(false, Ordering::SeqCst);
    let reply = timeout(SOON, responses.next()).await.unwrap();
    assert_eq!(reply.unwrap().unwrap(), Ok(Some(log_id(1, 0))));
}
