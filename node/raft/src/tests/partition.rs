//! Tests a leader that is gone, and one that only some members can reach.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::time::timeout;

use crate::config::Timings;
use crate::consensus::Role;
use crate::failover;
use crate::read::confirm;
use crate::testing::cluster::{Cluster, SOON, create, id, large};
use crate::testing::links::LinkState;
use crate::transport::peers::PeerEvent;
use state::testing::{id as task_id, name};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_leader_is_replaced_well_before_the_election_timeout() {
    let patient = Timings {
        heartbeat_ms: 100,
        election_ms_min: 40_000,
        election_ms_max: 50_000,
    };
    let mut cluster = Cluster::start_with(3, patient).await;
    let first = cluster.leader().await;
    let written = cluster.write(first, "kept").await;
    for n in 1..=3 {
        cluster.applied(n, written).await;
    }
    cluster.stop(first).await;
    let second = timeout(Duration::from_secs(20), cluster.leader()).await;
    assert_ne!(
        first,
        second.expect("nobody waits for a lease or a timeout")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_dead_leader_is_replaced_while_dns_is_down() {
    let mut cluster = Cluster::wired(3).await;
    let first = cluster.leader().await;
    let written = cluster.write(first, "kept").await;
    for n in 1..=3 {
        cluster.applied(n, written).await;
        cluster.has_connected_to_all(n).await;
    }
    let _silent = cluster.links.silence_names().await;
    cluster.stop(first).await;
    let second = cluster.leader().await;
    cluster.write(second, "after").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_new_leader_that_waits_for_a_slow_voter_is_not_lagging() {
    let mut cluster = Cluster::wired(3).await;
    let first = cluster.leader().await;
    let (second, slow) = (first % 3 + 1, (first + 1) % 3 + 1);
    cluster.stop(slow).await;
    // These take over 4 s on the slow link.
    for _ in 0..120 {
        let written = cluster.member(first).raft.client_write(large()).await;
        cluster.applied(second, written.unwrap().log_id.index).await;
    }
    cluster.stop(first).await;
    cluster.links.set(second, slow, LinkState::Slow);
    cluster.run(slow).await;
    let consensus = &cluster.member(second).consensus;
    tokio::select! {
        leader = cluster.leader() => assert_eq!(leader, second),
        _ = consensus.leads_without_serving(Duration::from_secs(2)) => panic!("it would transfer leadership"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn one_follower_cannot_depose_a_healthy_leader() {
    let cluster = Cluster::wired(3).await;
    let leader = cluster.leader().await;
    let cut = (1..=3).find(|n| *n != leader).unwrap();
    let written = cluster.write(leader, "before").await;
    cluster.applied(cut, written).await;
    let vote = |n: u64| cluster.member(n).raft.metrics().borrow_watched().vote;
    let before = vote(leader);

    let mut events = cluster.member(cut).peers.events();
    cluster.links.set(leader, cut, LinkState::Refused);
    let down = timeout(SOON, events.recv()).await.expect("noticed");
    assert_eq!(down, Ok(PeerEvent::PeerDown(id(leader))));
    // `replace_leader` returns after its last request for pre-votes.
    failover::replace_leader(&cluster.member(cut).raft, id(leader)).await;
    cluster.write(leader, "after").await;
    assert_eq!(vote(leader), before);
    assert_eq!(vote(cut), before, "no term was spent on it");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_partitioned_leader_acknowledges_nothing_and_the_quorum_continues() {
    let cluster = Cluster::wired(3).await;
    let old = cluster.leader().await;
    let others: Vec<u64> = (1..=3).filter(|n| *n != old).collect();
    let written = cluster.write(old, "before").await;
    for n in 1..=3 {
        cluster.applied(n, written).await;
    }
    for other in &others {
        cluster.links.set(old, *other, LinkState::Silent);
    }
    let raft = cluster.member(old).raft.clone();
    let lost = tokio::spawn(async move { raft.client_write(create("lost")).await });
    let read = confirm(&cluster.member(old).raft);
    let read = timeout(SOON, read).await.expect("a read does not hang");
    assert!(
        read.is_err(),
        "it cannot know that it still leads: {read:?}"
    );

    let new = cluster.leader_among(&others).await;
    let written = cluster.write(new, "meanwhile").await;
    let raft = &cluster.member(new).raft;
    let read = timeout(SOON, confirm(raft)).await;
    assert!(read.expect("a response").is_ok());
    assert!(!lost.is_finished() || lost.await.unwrap().is_err());

    for other in &others {
        cluster.links.set(old, *other, LinkState::Whole);
    }
    cluster.applied(old, written).await;
    let last = cluster.write(new, "after").await;
    for n in 1..=3 {
        cluster.applied(n, last).await;
    }
    let states: Vec<_> = (1..=3)
        .map(|n| {
            cluster.member(n).store.read(|state| {
                let known = ["before", "lost", "meanwhile", "after"]
                    .map(|text| state.get(&name("ns"), &task_id(text)).is_some());
                (known, state.hash())
            })
        })
        .collect();
    assert_eq!(states[0].0, [true, false, true, true]);
    assert!(states.iter().all(|state| *state == states[0]), "{states:?}");
}

/// The engine accepts no proposals once a leadership transfer has begun, so a failed one must end with an election.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_transfer_to_an_unresponsive_member_ends_with_an_election() {
    let cluster = Cluster::wired(3).await;
    let old = cluster.leader().await;
    let others: Vec<u64> = (1..=3).filter(|n| *n != old).collect();
    let (silent, third) = (others[0], others[1]);
    let written = cluster.write(old, "before").await;
    cluster.applied(third, written).await;
    cluster.links.set(old, silent, LinkState::Silent);
    cluster.links.set(third, silent, LinkState::Silent);
    let member = cluster.member(old);
    let consensus = &member.consensus;
    let mut role = consensus.watch_role();
    role.wait_for(|role| matches!(role, Role::Leads { .. }))
        .await
        .unwrap();
    let handed = consensus
        .transfer_leadership(id(silent), Duration::from_secs(15))
        .await;
    let leader = cluster.leader_among(&[old, third]).await;
    assert_eq!(handed, leader == third);
    cluster.write(leader, "after").await;
}
