//! Tests the loss of two members out of three: the volume of the third one begins a new incarnation.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::member_id;
use jiff::Timestamp;
use load::echo::{Echo, check_until};
use load::queue::Queue;
use load::work::{Pace, Work};
use taskstore_api::v1;
use tonic::Code;

use crate::support::{Cluster, TIMEOUT, claim_one, complete, create, rejection};

/// The workers are slower than the producers, so that tasks are in every state.
const PACE: Pace = Pace {
    producer_rest: Duration::ZERO,
    worker_rest: Duration::ZERO,
    claim_tasks: 1,
    backlog: usize::MAX,
};

fn queue(cluster: &Cluster, indexes: &[usize]) -> Queue {
    Queue {
        client: cluster.client(indexes).with_deadline(TIMEOUT),
        namespace: "shop".into(),
        name: "load".into(),
    }
}

/// Grows a cluster of one to three members. Returns the indexes of the new ones.
async fn grow(cluster: &mut Cluster, first: usize) -> Vec<usize> {
    let reserve = v1::ReserveMembersRequest {
        operation_id: "grow".into(),
        count: 2,
    };
    let reserved = cluster.admin(first).await.reserve_members(reserve).await;
    let ids = reserved.unwrap().into_inner().member_ids;
    let number = cluster.members[first].id;
    assert_eq!(ids, [number + 1, number + 2]);
    let mut added = Vec::new();
    for id in &ids {
        let index = cluster.add(*id).unwrap();
        cluster.format(index).await.unwrap();
        added.push(index);
    }
    cluster.add_learners(first, &added).await.unwrap();
    for index in &added {
        cluster.until_ready(*index).await;
    }
    let voters = [first, added[0], added[1]];
    let grown = cluster.set_voters(first, &voters).await.unwrap();
    assert_eq!(grown.voters, [number, ids[0], ids[1]]);
    added
}

/// Waits until the member has applied 300 more entries.
async fn advance(cluster: &Cluster, index: usize) {
    let wanted = cluster.raft(index).await.applied_index + 300;
    let has_applied =
        |status: &v1::MemberStatus| status.raft.iter().any(|raft| raft.applied_index >= wanted);
    cluster.poll(index, has_applied).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn recovery_from_quorum_loss_under_load_loses_nothing_acknowledged() {
    let mut cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let (lost, survivor) = ((leader + 1) % 3, (leader + 2) % 3);
    let all = queue(&cluster, &[0, 1, 2]);
    all.client.create(create("held")).await.unwrap();
    let held = claim_one(&all.client).await;
    let job = Arc::new(Echo::new(0));
    let mut work = Work::start(job, PACE, vec![all.clone(); 8], vec![all; 3]);
    advance(&cluster, survivor).await;
    // From here on, everything that is acknowledged is on the leader and on the survivor.
    cluster.kill(lost);
    advance(&cluster, survivor).await;
    cluster.kill(leader);
    work.stop().await;
    let progress = *work.ledger.progress.borrow();
    println!("acknowledged: {progress:?}");
    assert!(progress.created > 100 && progress.completed > 10);

    let alone = cluster.until_raft(survivor, |it| it.leader_id == 0).await;
    cluster.kill(survivor);
    let (before, after) = (cluster.members[survivor].id, member_id(2, 7));
    cluster.rewrite(survivor, before, after);
    let is_done = |status: &v1::MemberStatus| status.raft.is_some();
    let report = cluster.until(survivor, is_done).await;
    assert_eq!(report.phase(), v1::MemberPhase::Recovering);
    assert!(report.initialized && !report.ready);
    assert_eq!(report.identity, Some(cluster.identity(survivor)));
    let raft = report.raft.unwrap();
    assert_eq!(
        (raft.last_log_term, raft.last_log_index),
        (alone.last_log_term, alone.last_log_index)
    );
    let membership = raft.membership.unwrap();
    assert_eq!(
        (membership.voters, membership.committed),
        (vec![after], true)
    );
    let rejected = rejection(cluster.snapshot(survivor).await);
    assert_eq!(rejected.code(), Code::FailedPrecondition);
    // Kubernetes may restart the rewriting container at any time, so a second run must work too.
    cluster.kill(survivor);
    cluster.rewrite(survivor, before, after);
    cluster.until(survivor, is_done).await;
    cluster.kill(survivor);

    let started = Instant::now();
    cluster.start(survivor);
    let leads = |status: &v1::MemberStatus| {
        status.ready && status.raft.as_ref().is_some_and(|raft| raft.leads)
    };
    let status = cluster.until(survivor, leads).await;
    println!("leads after {:?}", started.elapsed());
    assert!(status.raft.unwrap().term > raft.term);
    let client = cluster.client(&[survivor]).with_deadline(TIMEOUT);
    let check = async |queue| check_until(&work.ledger, &queue, Timestamp::MAX).await;
    check(queue(&cluster, &[survivor])).await.unwrap();
    let token = held.lease_token;
    let rejected = client.complete(complete(held)).await.unwrap_err();
    assert!(rejected.is_lease_lost(), "{rejected}");
    assert!(claim_one(&client).await.lease_token > token);

    let added = grow(&mut cluster, survivor).await;
    // A member of the old incarnation that comes back finds no peer.
    cluster.start(leader);
    cluster.until_logged(survivor, "peer rejected").await;
    let alone = cluster.status(leader).await;
    assert!(!alone.ready && !alone.raft.unwrap().leads);
    // The new members hold everything, even without the survivor.
    cluster.kill(survivor);
    let client = cluster.client(&added).with_deadline(TIMEOUT);
    client.create(create("after")).await.unwrap();
    check(queue(&cluster, &added)).await.unwrap();
}
