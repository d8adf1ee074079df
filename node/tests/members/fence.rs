//! Tests fenced members. They serve no client and never lead, but still vote and replicate, also after a
//! restart.

use taskstore_api::v1;

use crate::support::{Cluster, create};

async fn fence(cluster: &Cluster, index: usize, fenced: bool) {
    let request = v1::SetFencedRequest { fenced };
    cluster
        .admin(index)
        .await
        .set_fenced(request)
        .await
        .unwrap_or_else(|error| panic!("{error}\n{}", cluster.log_tails()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_fenced_leader_steps_down_and_serves_nobody_until_the_fence_is_lifted() {
    let mut cluster = Cluster::serving(3).await;
    let fenced = cluster.leader().await;
    fence(&cluster, fenced, true).await;
    cluster
        .until(fenced, |status| {
            let raft = status.raft.as_ref();
            status.fenced && !status.ready && raft.is_some_and(|raft| !raft.leads)
        })
        .await;
    let others: Vec<usize> = (0..3).filter(|index| *index != fenced).collect();
    let first = cluster.client(&others);
    first.create(create("while-fenced")).await.unwrap();
    let alone = cluster.client(&[fenced]);
    let rejected = alone
        .with_deadline(std::time::Duration::from_secs(2))
        .create(create("to-the-fenced"))
        .await
        .unwrap_err();
    assert_eq!(rejected.reason(), "NOT_READY");
    assert!(rejected.message.contains("fenced"), "{rejected}");

    // The fence is stamped on the disk, so it survives a restart.
    cluster.kill(fenced);
    cluster.start(fenced);
    cluster
        .until(fenced, |status| status.fenced && status.raft.is_some())
        .await;
    // With another member gone, the fenced member's vote is needed for a quorum. It still never leads.
    let leader = cluster.leader().await;
    assert_ne!(leader, fenced);
    cluster.kill(leader);
    let last = others.into_iter().find(|index| *index != leader).unwrap();
    cluster.until_raft(last, |raft| raft.leads).await;
    let client = cluster.client(&[last]);
    client.create(create("with-its-vote")).await.unwrap();

    fence(&cluster, fenced, false).await;
    cluster
        .until(fenced, |status| status.ready && !status.fenced)
        .await;
    let client = cluster.client(&[fenced]);
    client.create(create("by-anybody")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_fenced_member_never_transfers_leadership_to_another_fenced_one() {
    let cluster = Cluster::serving(5).await;
    let (second, last) = (3, 4);
    cluster.make_leader(last).await;
    fence(&cluster, second, true).await;
    cluster.until(second, |status| status.fenced).await;
    let id = cluster.members[second].id;
    let is_fenced = |peer: &v1::PeerStatus| peer.member_id == id && !peer.ready;
    cluster
        .until_raft(last, |raft| raft.peers.iter().any(is_fenced))
        .await;
    let term = cluster.raft(last).await.term;
    fence(&cluster, last, true).await;
    let free: Vec<u64> = cluster.members[..second].iter().map(|it| it.id).collect();
    cluster
        .until_raft(last, |raft| free.contains(&raft.leader_id))
        .await;
    let now = cluster.raft(last).await.term;
    assert_eq!(now, term + 1, "one hand-over");
}
