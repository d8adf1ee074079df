//! Tests removed members that are started again with their old volumes and with certificates that are still
//! valid. They elect no leader, serve no client and do not disturb the others.

use std::process::Command;
use std::time::Duration;

use taskstore_api::v1;
use tokio::net::TcpStream;

use crate::support::{Cluster, TIMEOUT, create};

/// openraft logs this when a member without a leader asks the others for a pre-vote.
const PRE_VOTE: &str = "new pre-candidate";

pub async fn set_voters(cluster: &Cluster, leader: usize, indexes: &[usize]) {
    let mut voters: Vec<_> = indexes.iter().map(|i| cluster.members[*i].id).collect();
    voters.sort_unstable();
    let changed = cluster.set_voters(leader, indexes).await.unwrap();
    assert_eq!((changed.voters, changed.committed), (voters, true));
}

/// Starts the member with a log level that shows elections.
fn start_again(cluster: &mut Cluster, index: usize) {
    cluster.start_within(index, Command::new("env").arg("RUST_LOG=info"));
}

/// Waits until the member has asked for votes a few more times.
async fn until_pre_votes(cluster: &Cluster, index: usize) {
    let pre_votes = || cluster.log(index).matches(PRE_VOTE).count();
    let wanted = pre_votes() + 4;
    cluster
        .until_true(PRE_VOTE, async || pre_votes() >= wanted)
        .await;
}

async fn serves_nobody(cluster: &Cluster, index: usize) {
    let client = cluster.client(&[index]);
    let client = client.with_deadline(Duration::from_secs(2));
    let rejected = client.create(create("stale")).await.unwrap_err();
    // The deadline may interrupt the last attempt, which makes the outcome unknown.
    let was_interrupted = rejected.message.ends_with("has not caught up yet");
    assert!(
        rejected.reason() == "NOT_READY" || was_interrupted,
        "{rejected}"
    );
    let status = cluster.status(index).await;
    assert!(!status.ready && status.raft.is_none_or(|raft| !raft.leads));
}

async fn closes_its_peer_port(cluster: &Cluster, index: usize) {
    let address = cluster.members[index].address(|ports| ports.peer);
    let is_closed = async || TcpStream::connect(&address).await.is_err();
    cluster
        .until_true("the peer port to close", is_closed)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_member_that_learned_of_its_removal_never_starts_again() {
    let mut cluster = Cluster::serving(3).await;
    let removed = cluster.leader().await;
    let stay: Vec<usize> = (0..3).filter(|index| *index != removed).collect();
    set_voters(&cluster, removed, &stay).await;
    let knows = |status: &v1::MemberStatus| status.phase() == v1::MemberPhase::Removed;
    cluster.until(removed, knows).await;
    closes_its_peer_port(&cluster, removed).await;
    cluster.until(removed, knows).await;
    let client = cluster.client(&stay).with_deadline(TIMEOUT);
    client.create(create("without-it")).await.unwrap();

    cluster.kill(removed);
    cluster.start(removed);
    let status = cluster.until(removed, knows).await;
    assert!(status.raft.is_none(), "its engine runs");
    serves_nobody(&cluster, removed).await;
}

/// One of the two removed members was down, and the other has seen only the first half of the change. Together they
/// were a quorum of the three voters.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_former_quorum_that_never_learned_of_its_removal_elects_nobody() {
    let mut cluster = Cluster::serving(3).await;
    let stays = cluster.leader().await;
    let removed = [(stays + 1) % 3, (stays + 2) % 3];
    cluster.kill(removed[0]);
    set_voters(&cluster, stays, &[stays]).await;
    cluster.kill(removed[1]);
    let client = cluster.client(&[stays]).with_deadline(TIMEOUT);
    client.create(create("without-them")).await.unwrap();
    // The leader may still be trying to reach a member that it has just removed. After a start it knows no such member.
    cluster.kill(stays);
    cluster.start(stays);
    assert!(client.create(create("without-them")).await.unwrap().existed);
    let term = cluster.raft(stays).await.term;

    for index in removed {
        start_again(&mut cluster, index);
    }
    for index in removed {
        until_pre_votes(&cluster, index).await;
        serves_nobody(&cluster, index).await;
    }
    let raft = cluster.raft(stays).await;
    assert_eq!((raft.leads, raft.term), (true, term), "it is disturbed");

    // The removed members elect nobody, even when no member is left that would reject their votes.
    cluster.kill(stays);
    for index in removed {
        until_pre_votes(&cluster, index).await;
        serves_nobody(&cluster, index).await;
    }
    cluster.start(stays);
    assert!(client.create(create("without-them")).await.unwrap().existed);
}
