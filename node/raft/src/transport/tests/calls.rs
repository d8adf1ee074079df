//! Multiplexed calls: forwarded requests, votes, heartbeats.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use openraft::RaftNetworkFactory;
use openraft::network::{NetStreamAppend, NetTransferLeader, NetVote, RPCOption};
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::rig::{CLUSTER, Member, SOON, append, id, log_id, pair, vote};
use crate::certs::Authority;
use crate::leader;
use crate::transport::peers::{ForwardError, PeerEvent};
use storage::types::{MemberId, MemberName, Vote};

fn soon() -> Instant {
    Instant::now() + SOON
}

/// Forwards a request to member 2 at this address.
async fn forward(
    from: &Member,
    to: &MemberName,
    request: impl Into<Bytes>,
) -> Result<Bytes, ForwardError> {
    from.peers.forward(id(2), to, request.into(), soon()).await
}

#[track_caller]
fn assert_unknown(outcome: Result<Bytes, ForwardError>) {
    let is_unknown = matches!(outcome, Err(ForwardError::Unknown(_)));
    assert!(is_unknown, "{outcome:?}");
}

#[tokio::test]
async fn forwarded_requests_share_a_connection_and_complete_in_any_order() {
    let (follower, leader) = pair().await;
    let parked = forward(&follower, &leader.name, "park");
    let others = async {
        leader.service.parked(1).await;
        for n in 0..100 {
            let request = Bytes::from(format!("request {n}"));
            let reply = forward(&follower, &leader.name, request).await.unwrap();
            assert_eq!(reply, format!("request {n} from 1"));
        }
        leader.service.gate.add_permits(1);
    };
    let (reply, ()) = tokio::join!(parked, others);
    assert_eq!(reply.unwrap(), "park from 1");
}

#[tokio::test]
async fn a_request_to_an_unreachable_member_is_reported_as_not_sent() {
    let (follower, leader) = pair().await;
    // Nothing listens on port 1, and no outgoing connection ever uses it.
    let name = MemberName("127.0.0.1:1".into());
    let outcome = timeout(
        SOON,
        follower
            .peers
            .forward(id(3), &name, "x".into(), soon() + SOON),
    )
    .await
    .unwrap();
    assert!(
        matches!(outcome, Err(ForwardError::NotSent(_))),
        "{outcome:?}"
    );
    let too_long = Bytes::from(vec![0; limits::FRAME_BYTES_MAX]);
    let outcome = forward(&follower, &leader.name, too_long).await;
    assert!(
        matches!(outcome, Err(ForwardError::NotSent(_))),
        "{outcome:?}"
    );
    forward(&follower, &leader.name, "still works")
        .await
        .unwrap();
}

#[tokio::test]
async fn a_lost_connection_makes_the_outcome_unknown_and_cancels_the_request() {
    let (follower, leader) = pair().await;
    let parked = forward(&follower, &leader.name, "park");
    let lose = async {
        leader.service.parked(1).await;
        leader.stop.cancel();
        leader.service.parked(0).await;
    };
    let (outcome, ()) = tokio::join!(parked, lose);
    assert_unknown(outcome);
}

#[tokio::test]
async fn dropping_the_caller_cancels_its_request() {
    let (follower, leader) = pair().await;
    {
        let mut parked = Box::pin(forward(&follower, &leader.name, "park"));
        tokio::select! {
            _ = &mut parked => panic!("parked"),
            () = leader.service.parked(1) => {}
        }
    }
    leader.service.parked(0).await;
}

#[tokio::test]
async fn a_deadline_during_the_request_makes_the_outcome_unknown() {
    let (follower, leader) = pair().await;
    forward(&follower, &leader.name, "connect").await.unwrap();
    let deadline = Instant::now() + Duration::from_millis(300);
    let outcome = follower
        .peers
        .forward(id(2), &leader.name, "park".into(), deadline)
        .await;
    assert_unknown(outcome);
    leader.service.parked(0).await;
}

/// Starts a proxy to `to` whose connections can be cut without either end noticing.
async fn cable(to: MemberName) -> (MemberName, Arc<tokio::sync::Semaphore>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let name = MemberName(listener.local_addr().unwrap().to_string());
    let pulled = Arc::new(tokio::sync::Semaphore::new(0));
    let pull = Arc::clone(&pulled);
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            let (to, pull) = (to.clone(), Arc::clone(&pull));
            tokio::spawn(async move {
                let mut far = TcpStream::connect(&to.0).await.unwrap();
                tokio::select! {
                    _ = tokio::io::copy_bidirectional(&mut near, &mut far) => {}
                    _ = pull.acquire() => std::future::pending::<()>().await,
                }
            });
        }
    });
    (name, pulled)
}

#[tokio::test]
async fn both_ends_detect_a_dead_connection_during_a_long_poll() {
    let (follower, leader) = pair().await;
    let (name, pulled) = cable(leader.name.clone()).await;
    let parked = follower
        .peers
        .forward(id(2), &name, "park".into(), soon() + SOON);
    let pull = async {
        leader.service.parked(1).await;
        // Each permit cuts one connection.
        pulled.add_permits(2);
        leader.service.parked(0).await;
    };
    let (outcome, ()) = timeout(SOON, async { tokio::join!(parked, pull) })
        .await
        .expect("noticed");
    assert_unknown(outcome);
}

#[tokio::test]
async fn a_pre_vote_asks_the_peer_and_is_never_granted_on_its_behalf() {
    let (candidate, peer) = pair().await;
    let mut client = candidate.factory().new_client(id(2), &peer.name).await;
    let request = VoteRequest::new(Vote::new(2, id(1)), Some(log_id(1, 5)));
    let option = || RPCOption::new(SOON);
    assert!(
        !client
            .pre_vote(request.clone(), option())
            .await
            .unwrap()
            .vote_granted
    );
    assert!(
        !client
            .vote(request.clone(), option())
            .await
            .unwrap()
            .vote_granted
    );
    *peer.raft.grants.lock().unwrap() = true;
    assert!(
        client
            .pre_vote(request.clone(), option())
            .await
            .unwrap()
            .vote_granted
    );
    let granted = client.vote(request.clone(), option()).await.unwrap();
    assert_eq!(
        (granted.vote, granted.last_log_id),
        (request.vote, request.last_log_id)
    );
}

#[tokio::test]
async fn an_unreachable_peer_grants_no_vote() {
    let (candidate, peer) = pair().await;
    peer.stop.cancel();
    let mut client = candidate.factory().new_client(id(2), &peer.name).await;
    let request = VoteRequest::new(Vote::new(2, id(1)), None);
    assert!(
        client
            .pre_vote(request, RPCOption::new(Duration::from_millis(200)))
            .await
            .is_err()
    );
}

#[tokio::test]
async fn a_leadership_transfer_reaches_the_peer_and_gets_a_reply() {
    let (leader, target) = pair().await;
    let mut client = leader.factory().new_client(id(2), &target.name).await;
    let request = TransferLeaderRequest::new(vote(1, 1), id(2), Some(log_id(1, 9)));
    client
        .transfer_leader(request, RPCOption::new(SOON))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(*target.raft.transfers.lock().unwrap(), [id(2)]);
}

#[tokio::test]
async fn heartbeats_bypass_blocked_appends_and_return_the_peer_status() {
    let (leader, follower) = pair().await;
    follower.raft.shut();
    let mut factory = leader.factory();
    let mut replication = factory.new_client(id(2), &follower.name).await;
    let payload = Bytes::from(vec![1; 1 << 20]);
    let appends = futures::stream::iter((0..64).map(move |index| append(index, &payload)));
    let stuck = tokio::spawn(async move {
        let mut responses = replication
            .stream_append(appends, RPCOption::new(SOON))
            .await
            .unwrap();
        responses.next().await;
    });
    follower.raft.appends(1).await;

    let mut heart = factory.new_heartbeat_client(id(2), &follower.name).await;
    for _ in 0..3 {
        let beat = AppendEntriesRequest {
            vote: vote(1, 1),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        let beats = futures::stream::iter([beat]);
        let mut responses = heart
            .stream_append(beats, RPCOption::new(SOON))
            .await
            .unwrap();
        assert!(matches!(responses.next().await, Some(Ok(Ok(None)))));
        assert!(responses.next().await.is_none());
    }
    let heard = leader.peers.heard(SOON);
    assert!(heard[&id(2)].report.ready);
    stuck.abort();
}

/// Sends one heartbeat of `leader` in its term. Returns whether it was accepted.
async fn beat(leader: &Member, follower: &Member, (term, number): (u64, u64)) -> bool {
    let mut factory = leader.factory();
    let to = follower.peers.member().member_id;
    let mut heart = factory.new_heartbeat_client(to, &follower.name).await;
    let beat = AppendEntriesRequest {
        vote: vote(term, number),
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: None,
    };
    let beats = futures::stream::iter([beat]);
    let responses = heart.stream_append(beats, RPCOption::new(SOON)).await;
    matches!(responses.unwrap().next().await, Some(Ok(Ok(_))))
}

#[tokio::test]
async fn a_leader_is_reported_only_while_its_heartbeats_are_accepted() {
    let authority = Authority::new(CLUSTER).unwrap();
    let follower = Member::start(&authority, 1).await;
    let (old, new) = (
        Member::start(&authority, 2).await,
        Member::start(&authority, 3).await,
    );
    let mut lasting = leader::heard(&follower.peers, 10 * SOON);
    let mut short = leader::heard(&follower.peers, Duration::from_millis(200));
    let becomes = async |heard: &mut watch::Receiver<Option<MemberId>>, wanted| {
        let seen = heard.wait_for(|leader| *leader == wanted);
        timeout(SOON, seen)
            .await
            .expect("in time")
            .expect("followed");
    };
    assert!(beat(&old, &follower, (1, 2)).await);
    becomes(&mut lasting, Some(id(2))).await;
    becomes(&mut short, Some(id(2))).await;
    // No more heartbeats arrive.
    becomes(&mut short, None).await;
    assert_eq!(*lasting.borrow(), Some(id(2)));
    assert!(beat(&new, &follower, (2, 3)).await);
    becomes(&mut lasting, Some(id(3))).await;
    *follower.raft.follows.lock().unwrap() = Some(vote(2, 3));
    assert!(!beat(&old, &follower, (1, 2)).await);
    assert!(beat(&new, &follower, (2, 3)).await);
    assert_eq!(*lasting.borrow(), Some(id(3)), "a leader of before is none");
    assert!(!lasting.has_changed().unwrap());
}

#[tokio::test]
async fn a_dead_process_is_distinguished_from_an_unresponsive_one() {
    let (survivor, leader) = pair().await;
    let mut events = survivor.peers.events();
    assert!(beat(&leader, &survivor, (1, 2)).await);

    leader.stop.cancel();
    // Once the leader's server is gone, nobody listens on its port. Its connections close when it drops its
    // peers.
    while TcpStream::connect(&leader.name.0).await.is_ok() {
        tokio::task::yield_now().await;
    }
    leader.peers.retain(|_| false);
    let event = timeout(SOON, events.recv())
        .await
        .expect("an event")
        .unwrap();
    assert_eq!(event, PeerEvent::PeerDown(id(2)));
}

/// Two entries for one member would replace each other's connections forever.
#[tokio::test]
async fn a_removed_member_that_is_still_in_use_gets_no_second_entry() {
    let (caller, server) = pair().await;
    let used = caller.peers.peer(id(2), &server.name);
    caller.peers.retain(|_| false);
    let again = caller.peers.peer(id(2), &server.name);
    assert!(Arc::ptr_eq(&used, &again));
}

#[tokio::test]
async fn a_member_that_comes_back_is_reached_again_at_once() {
    let authority = Authority::new(CLUSTER).unwrap();
    let (caller, mut server) = (
        Member::start(&authority, 1).await,
        Member::start(&authority, 2).await,
    );
    let name = server.name.clone();
    forward(&caller, &name, "first").await.unwrap();
    server.stop.cancel();
    let listener = loop {
        match TcpListener::bind(&name.0).await {
            Ok(listener) => break listener,
            Err(_) => tokio::time::sleep(Duration::from_millis(5)).await,
        }
    };
    server = Member::start_on(listener, &authority, 2, super::rig::options());
    let back = timeout(SOON, async {
        while forward(&caller, &name, "again").await.is_err() {}
    });
    back.await.expect("reached again");
    drop(server);
}

#[tokio::test]
async fn a_partial_frame_from_a_dying_member_is_not_a_reply() {
    let (follower, leader) = pair().await;
    let (name, _pulled) = cable(leader.name.clone()).await;
    forward(&follower, &name, "through the cable")
        .await
        .unwrap();
    let mut plain = TcpStream::connect(&leader.name.0).await.unwrap();
    plain.write_all(&[0x16, 3, 1]).await.unwrap();
    drop(plain);
    forward(&follower, &name, "undisturbed").await.unwrap();
}
