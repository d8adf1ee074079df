//! Tests the admin API: format, initialize, membership, id reservations, leadership transfer and snapshots.

use cluster::member_id;
use raft::transport::tls::member_name;
use taskstore_api::v1::change_membership_request::Change;
use taskstore_api::{admin, tls::ClientTls, v1};
use tonic::Code;

use crate::support::{CLUSTER, Cluster, create, rejection};

#[tokio::test(flavor = "multi_thread")]
async fn format_and_initialize_are_guarded_and_idempotent() {
    let cluster = Cluster::serving(3).await;
    let mut identity = cluster.identity(0);
    assert_eq!(
        rejection(cluster.format(0).await).code(),
        Code::FailedPrecondition,
        "once a volume"
    );
    identity.volume_uid = "another".into();
    let identity = Some(identity);
    let mut admin = cluster.admin(0).await;
    let rejected = admin.format(v1::FormatRequest { identity }).await;
    assert_eq!(rejected.unwrap_err().code(), Code::FailedPrecondition);
    for index in 0..3 {
        cluster.initialize(index).await.unwrap();
    }
    let member = cluster.authority.member(cluster.members[1].id).unwrap();
    let tls = ClientTls {
        ca_pem: member.ca_pem,
        cert_pem: member.certificate_pem,
        key_pem: member.key_pem,
    };
    let address = cluster.members[0].address(|ports| ports.admin);
    let name = member_name(CLUSTER, cluster.members[0].id);
    let rejected = match admin::connect(&address, &name, tls).await {
        Ok(mut client) => client
            .watch_status(v1::WatchStatusRequest {})
            .await
            .is_err(),
        Err(_) => true,
    };
    assert!(rejected, "a member's certificate opens no admin port");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fourth_member_joins_leads_and_leaves_and_a_restart_begins_at_the_snapshot() {
    let mut cluster = Cluster::serving(3).await;
    cluster.client(&[0]).create(create("kept")).await.unwrap();
    let leader = cluster.leader().await;
    let reserve = v1::ReserveMembersRequest {
        operation_id: "scale".into(),
        count: 1,
    };
    let mut admin = cluster.admin(leader).await;
    let first = admin.reserve_members(reserve.clone()).await.unwrap();
    let again = admin.reserve_members(reserve).await.unwrap();
    assert_eq!(first.get_ref(), again.get_ref());
    let fourth = cluster.add(first.get_ref().member_ids[0]).unwrap();
    cluster.format(fourth).await.unwrap();
    let outdated = v1::ChangeMembershipRequest {
        change: Some(Change::SetVoters(v1::SetVoters { voters: vec![1] })),
        expected_membership: Some(v1::LogId { term: 0, index: 99 }),
        expected_term: 1,
    };
    let rejected = admin.change_membership(outdated).await;
    assert_eq!(rejected.unwrap_err().code(), Code::Aborted);
    let ids: Vec<u64> = cluster.members.iter().map(|member| member.id).collect();
    let leader = cluster.leader().await;
    cluster.add_learners(leader, &[fourth]).await.unwrap();
    cluster.until_ready(fourth).await;
    let leader = cluster.leader().await;
    let grown = cluster.set_voters(leader, &[0, 1, 2, fourth]).await;
    assert_eq!(grown.unwrap().voters, ids);
    let (leader, to) = (cluster.leader().await, ids[fourth]);
    assert_eq!(transfer(&cluster, leader, to).await, Ok(to));
    transfer(&cluster, fourth, ids[0]).await.unwrap();
    let leader = cluster.leader().await;
    cluster.set_voters(leader, &[0, 1, 2]).await.unwrap();
    cluster.kill(fourth);
    let snapshot = cluster.snapshot(1).await.unwrap();
    cluster.kill(1);
    cluster.start(1);
    let status = cluster.until_ready(1).await;
    assert!(status.raft.unwrap().snapshot_index >= snapshot.log_id.unwrap().index);
}

async fn transfer(cluster: &Cluster, index: usize, to: u64) -> Result<u64, Code> {
    let transfer = v1::TransferLeaderRequest {
        to,
        expected_term: 0,
    };
    let response = cluster.admin(index).await.transfer_leader(transfer).await;
    response
        .map(|response| response.into_inner().leader_id)
        .map_err(|error| error.code())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transfer_to_an_ineligible_member_fails_and_writes_continue() {
    let mut cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let (follower, away) = ((leader + 1) % 3, (leader + 2) % 3);
    let id = |index: usize| member_id(1, index as u64 + 1);
    let term = cluster.raft(leader).await.term;
    cluster.kill(away);
    let rejected = Err(Code::FailedPrecondition);
    for (at, to, why) in [
        (leader, id(leader), "it leads already"),
        (leader, id(98), "nobody knows it"),
        (leader, id(away), "it is away"),
        (
            follower,
            id(follower),
            "a follower has nothing to hand over",
        ),
        (follower, 0, "nor has it a successor"),
    ] {
        assert_eq!(transfer(&cluster, at, to).await, rejected, "{why}");
        let client = cluster.client(&[leader]);
        client.create(create(&format!("{at}-{to}"))).await.unwrap();
    }
    assert_eq!(cluster.raft(leader).await.term, term);
    assert_eq!(transfer(&cluster, leader, 0).await, Ok(id(follower)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_voter_cannot_transfer_leadership() {
    let cluster = Cluster::serving(1).await;
    for to in [0, cluster.members[0].id, member_id(1, 2)] {
        let rejected = Err(Code::FailedPrecondition);
        assert_eq!(transfer(&cluster, 0, to).await, rejected, "{to}");
    }
    cluster.client(&[0]).create(create("still")).await.unwrap();
}
