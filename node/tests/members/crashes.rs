//! Tests members that are killed, also all at once, and members that are asked to stop.

use std::time::{Duration, Instant};

use taskstore_api::TaskStoreClient;

use crate::support::{Cluster, TIMEOUT, claim_one, complete_one, create, totals};

async fn settle(client: &TaskStoreClient, count: usize) {
    for _ in 0..count {
        complete_one(client).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_killed_leader_and_a_kill_of_all_lose_nothing_acknowledged() {
    let mut cluster = Cluster::serving(3).await;
    let client = cluster.client(&[0, 1, 2]).with_deadline(TIMEOUT);
    let leader = cluster.leader().await;
    let load = client.clone();
    let (halfway, reached) = tokio::sync::oneshot::channel();
    let writes = tokio::spawn(async move {
        let (mut halfway, mut gap) = (Some(halfway), Duration::ZERO);
        for number in 0..200 {
            if number == 100 {
                halfway.take().unwrap().send(()).unwrap();
            }
            let started = Instant::now();
            load.create(create(&format!("t{number}"))).await.unwrap();
            gap = gap.max(started.elapsed());
        }
        gap
    });
    reached.await.unwrap();
    cluster.kill(leader);
    println!("write gap at the kill: {:?}", writes.await.unwrap());
    settle(&client, 100).await;
    cluster.start(leader);
    cluster.until_ready(leader).await;
    assert_eq!(totals(&client).await, (200, 100));
    for index in 0..3 {
        cluster.kill(index);
    }
    for index in 0..3 {
        cluster.start(index);
    }
    settle(&client, 100).await;
    assert_eq!(totals(&client).await, (200, 200));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopping_leader_transfers_leadership_and_exits_cleanly() {
    let mut cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let client = cluster.client(&[leader, (leader + 1) % 3]);
    let in_flight: Vec<_> = (0..20)
        .map(|number| {
            let client = client.clone();
            tokio::spawn(async move { client.create(create(&format!("s{number}"))).await })
        })
        .collect();
    cluster.terminate(leader);
    assert_eq!(
        cluster.exit(leader, Duration::from_secs(10)).await.code(),
        Some(0)
    );
    for create in in_flight {
        create.await.unwrap().unwrap();
    }
    let left = [(leader + 1) % 3, (leader + 2) % 3];
    assert_eq!(totals(&cluster.client(&left)).await, (20, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_claim_neither_delays_a_stop_nor_is_lost() {
    let mut cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let other = (leader + 1) % 3;
    let client = cluster.client(&[leader, other]);
    let long_poll = tokio::spawn({
        let client = client.clone();
        async move { claim_one(&client).await }
    });
    cluster.until_metric(leader, "taskstore_waiters 1").await;
    let began = Instant::now();
    cluster.terminate(leader);
    let status = cluster.exit(leader, Duration::from_secs(10)).await;
    assert_eq!(status.code(), Some(0));
    let took = began.elapsed();
    assert!(took < Duration::from_secs(3), "the stop took {took:?}");
    assert!(
        cluster.log(leader).contains("transferred leadership"),
        "{}",
        cluster.log_tails()
    );
    let elsewhere = cluster.client(&[other]);
    elsewhere.create(create("late")).await.unwrap();
    assert_eq!(long_poll.await.unwrap().id, "late");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_restarting_member_never_rejects_a_feature_that_the_store_has() {
    let mut cluster = Cluster::serving(3).await;
    let labelled = || {
        let mut request = create("");
        request.task.as_mut().unwrap().labels = vec!["a".into()];
        request
    };
    cluster.client(&[0]).create(labelled()).await.unwrap();
    for index in 0..3 {
        cluster.kill(index);
    }
    // Without a quorum, the member serves its client port but cannot catch up.
    cluster.start(0);
    cluster.until(0, |status| !status.ready).await;
    let client = cluster.client(&[0]);
    let impatient = client.clone().with_deadline(Duration::from_secs(1));
    let error = impatient.create(labelled()).await.unwrap_err();
    assert_ne!(error.reason(), "FEATURE_NOT_ACTIVE");
    cluster.start(1);
    client
        .with_deadline(TIMEOUT)
        .create(labelled())
        .await
        .unwrap();
}
