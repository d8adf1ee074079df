//! Tests the life of a task, through a follower and through the leader.

use load::clients::cpu_time;
use taskstore_api::{TaskStoreClient, v1};

use crate::support::{Cluster, claim, claim_for, claim_one, complete, complete_one, create, get};

async fn live(client: &TaskStoreClient, id: &str) {
    client.create(create(id)).await.unwrap();
    assert!(client.create(create(id)).await.unwrap().existed);
    let lease = claim_one(client).await;
    let extend = v1::ExtendRequest {
        lease: Some(lease.clone()),
        lease_ms: 60_000,
        ..Default::default()
    };
    client.extend(extend).await.unwrap();
    let release = v1::ReleaseRequest {
        lease: Some(lease.clone()),
        ..Default::default()
    };
    client.release(release).await.unwrap();
    let stale = client.complete(complete(lease)).await;
    assert!(
        stale.unwrap_err().is_lease_lost(),
        "a released lease settles nothing"
    );
    let lease = Some(claim_one(client).await);
    let fail = v1::FailRequest {
        lease,
        error: "try again".into(),
        retry_after_ms: Some(0),
        discard: false,
    };
    client.fail(fail).await.unwrap();
    complete_one(client).await;
    let task = client.get(get(id)).await.unwrap();
    assert_eq!(
        (task.state(), &task.result[..]),
        (v1::TaskState::Completed, &b"sent"[..])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_lives_through_a_follower_and_the_leader_and_an_idle_wait_writes_nothing() {
    let cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let (to_leader, to_follower) = (
        cluster.client(&[leader]),
        cluster.client(&[(leader + 1) % 3]),
    );
    live(&to_leader, "a").await;
    live(&to_follower, "b").await;
    let index = cluster.raft(leader).await.last_log_index;
    assert!(
        to_follower
            .claim(claim(1_500))
            .await
            .unwrap()
            .tasks
            .is_empty()
    );
    assert_eq!(
        cluster.raft(leader).await.last_log_index,
        index,
        "an idle wait wrote"
    );
    let (lease, created) = tokio::join!(claim_one(&to_follower), to_leader.create(create("c")));
    assert_eq!(lease.id, created.unwrap().id);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn no_lease_expires_while_the_leader_has_no_quorum() {
    let mut cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let client = cluster.client(&[leader]);
    client.create(create("a")).await.unwrap();
    let lease = claim_for(&client, 5_000).await;
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    for follower in followers {
        cluster.kill(follower);
    }
    // This test needs real time to pass: more than the lease.
    tokio::time::sleep(std::time::Duration::from_secs(7)).await;
    cluster.start(followers[0]);
    client.complete(complete(lease)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_member_uses_almost_no_cpu() {
    let cluster = Cluster::serving(3).await;
    let pids = cluster.pids();
    let before: Vec<_> = pids.iter().map(|pid| cpu_time(&[*pid])).collect();
    // This test needs real time to pass: a second of rest.
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    for (pid, before) in pids.into_iter().zip(before) {
        let spent = cpu_time(&[pid]) - before;
        assert!(spent.as_millis() < 300, "an idle member used {spent:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_reports_progress() {
    let cluster = Cluster::serving(1).await;
    let client = cluster.client(&[0]);
    client.create(create("a")).await.unwrap();
    let extend = v1::ExtendRequest {
        lease: Some(claim_one(&client).await),
        progress: "page 7".into(),
        ..Default::default()
    };
    let write = taskstore_api::Records::new(client.clone(), "shop")
        .write()
        .put("page", &7);
    write
        .settle(v1::settle::Action::Extend(extend))
        .send()
        .await
        .unwrap();
    assert_eq!(client.call(get("a")).await.unwrap().progress, "page 7");
}
