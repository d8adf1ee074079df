//! Tests a split: what both stores respond, invalid requests, backups and the deletion of the old copy.

use std::fs;

use cluster::POLL_INTERVAL;
use limits::DRAIN_MS_MAX;
use serde_json::json;
use service::clock::now_ms;
use taskstore_api::v1::{self, Promotion, StandbyBlocker};
use taskstore_api::{TaskStoreClient, v1::settle::Action};
use tokio::time::{Instant, sleep};

use crate::support::{
    Cluster, TIMEOUT, assert_owners, claim, claim_one, complete, connect, create, create_in,
    has_successor, lease_of, new_bucket,
};

/// Waits until the schedule has ticked after this moment. Returns the ids of all its tasks.
async fn ticks_after(client: &TaskStoreClient, namespace: &str, ms: u64) -> Vec<String> {
    let deadline = Instant::now() + TIMEOUT;
    let request = v1::ListRequest {
        namespace: namespace.into(),
        queue: "ticks".into(),
        page_size: 1_000,
        ..Default::default()
    };
    loop {
        let tasks = client.list(request.clone()).await.unwrap().tasks;
        if tasks.last().is_some_and(|last| last.created_ms > ms) {
            return tasks.into_iter().map(|task| task.id).collect();
        }
        assert!(Instant::now() < deadline, "{namespace} does not tick");
        sleep(POLL_INTERVAL).await;
    }
}

fn extend(lease: &v1::Lease) -> Action {
    Action::Extend(v1::ExtendRequest {
        lease: Some(lease.clone()),
        ..Default::default()
    })
}

/// Returns the error reason of each item, which is empty after a success.
async fn settle(client: &TaskStoreClient, actions: Vec<Action>) -> Vec<String> {
    let settles = actions
        .into_iter()
        .map(|it| v1::Settle { action: Some(it) });
    let request = v1::SettleBatchRequest {
        settles: settles.collect(),
    };
    let results = client.settle_batch(request).await.unwrap().results;
    let reason = |item: v1::SettleResult| match item.result {
        Some(v1::settle_result::Result::Error(error)) => error.reason,
        _ => String::new(),
    };
    results.into_iter().map(reason).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn long_polls_batches_and_schedules_follow_a_split() {
    let bucket = new_bucket();
    let primary = Cluster::primary(&bucket, 3).await;
    let mut standby = Cluster::standby("b", &bucket, &["shop"]);
    let old = primary.client(&[0, 1, 2]).with_deadline(TIMEOUT);
    for namespace in ["shop", "us"] {
        let schedule = v1::SetScheduleRequest {
            namespace: namespace.into(),
            name: "often".into(),
            queue: "ticks".into(),
            every_ms: 1_000,
            ..Default::default()
        };
        old.set_schedule(schedule).await.unwrap();
    }
    primary.fill(&bucket, &["shop", "us"]).await;
    let moved = claim_one(&old).await;
    let staying = v1::ClaimRequest {
        namespace: "us".into(),
        lease_ms: DRAIN_MS_MAX,
        ..claim(30_000)
    };
    let kept = lease_of(old.claim(staying).await.unwrap().tasks.remove(0));
    let ticked = ticks_after(&old, "shop", 0).await;

    // Only a rejection at the seal lets this poll reach the new store before it ends.
    let both = || connect(&[&primary, &standby]).with_deadline(2 * TIMEOUT);
    let (waiting, late) = (both(), both());
    let poll = v1::ClaimRequest {
        queues: vec!["idle".into()],
        ..claim(60_000)
    };
    let waiting = tokio::spawn(async move { waiting.claim(poll).await });
    assert!(standby.take_over(Promotion::Switchover).await.lossless);
    let new = standby.client(&[0]).with_deadline(TIMEOUT);
    let awaited = v1::CreateRequest {
        queue: "idle".into(),
        ..create("awaited")
    };
    new.create(awaited).await.unwrap();
    assert_eq!(waiting.await.unwrap().unwrap().tasks.len(), 1);

    let completes = |lease: &v1::Lease| Action::Complete(complete(lease.clone()));
    for action in [extend, completes] {
        let mixed = settle(&old, vec![action(&moved), action(&kept)]).await;
        assert_eq!(mixed, ["WRONG_INCARNATION", ""]);
    }
    // The old store rejects this batch as a whole, and the new one has ended the lease.
    assert_eq!(settle(&late, vec![extend(&moved)]).await, ["LEASE_LOST"]);

    let split_ms = now_ms();
    assert!(
        ticks_after(&new, "shop", split_ms)
            .await
            .starts_with(&ticked)
    );
    ticks_after(&old, "us", split_ms).await;
    for (client, namespace) in [(&old, "us"), (&new, "shop")] {
        let queues = client.list_queues(Default::default()).await.unwrap().queues;
        assert!(queues.iter().all(|queue| queue.namespace == namespace));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn both_stores_are_backed_up_and_restored_with_their_ownership() {
    let bucket = new_bucket();
    let primary = Cluster::primary(&bucket, 1).await;
    primary.fill(&bucket, &["eu-1", "us"]).await;
    let mut standby = Cluster::standby("b", &bucket, &["eu-*"]);
    assert_eq!(standby.take_over(Promotion::Switchover).await.tasks, 1);
    let ownership = primary.until_split(1).await;
    assert_eq!(ownership.splits[0].undeleted, ["eu-1"]);
    primary.until_metric(0, "taskstore_ready 1").await;

    let mut copies = Vec::new();
    for (store, copy, incarnation) in [(&primary, "c", 1), (&standby, "d", 2)] {
        store.backup(0, bucket.backup("after")).await;
        let spec = json!({"url": bucket.url(), "clusterId": store.id, "incarnation": incarnation});
        let mut copy = Cluster::restoring(copy, incarnation + 1, vec![format!("--restore={spec}")]);
        copy.serve().await;
        let before = store.status(0).await.ownership;
        assert_eq!(copy.status(0).await.ownership, before);
        copies.push(copy);
    }
    assert_owners(&[("us", &copies[0]), ("eu-1", &copies[1])]).await;
    let client = copies[1].client(&[0]).with_deadline(TIMEOUT);
    client.create(create_in("eu-2", "t")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_standby_starts_from_a_backup_after_its_seal_unless_the_deletion_has_begun() {
    for deletes in [true, false].into_iter().take(trials::count(1, 2)) {
        let bucket = new_bucket();
        let primary = Cluster::primary(&bucket, 1).await;
        primary.fill(&bucket, &["shop", "us"]).await;
        let mut standby = Cluster::standby("b", &bucket, &["shop"]);
        standby.elect(Promotion::Switchover, 0).await;
        standby.kill(0);
        fs::remove_dir_all(standby.data_dir(0)).unwrap();
        primary.until_split(1).await;
        if deletes {
            let client = primary.client(&[0]).with_deadline(TIMEOUT);
            let namespace = "shop".into();
            let deleted = client.call(v1::DeleteNamespaceRequest { namespace });
            assert!(deleted.await.unwrap().done);
        }
        primary.backup(0, bucket.backup("after")).await;
        standby.start(0);
        if deletes {
            let status = standby.until_restore(|status| status.refused).await.standby;
            assert_eq!(status.unwrap().blocker(), StandbyBlocker::NamespaceDeleted);
        } else {
            assert!(standby.serve().await.lossless);
            assert_owners(&[("us", &primary), ("shop", &standby)]).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_pattern_without_a_match_blocks_the_split_and_changes_nothing() {
    let bucket = new_bucket();
    let primary = Cluster::primary(&bucket, 1).await;
    primary.fill(&bucket, &["shop"]).await;
    let mut standby = Cluster::standby("b", &bucket, &["shop", "eu-*"]);
    standby.promote(Promotion::Failover, 0).await;
    let is_blocked = |it: &v1::StandbyStatus| {
        it.blocker() == StandbyBlocker::NamespaceNotFound && it.requested() == Promotion::Failover
    };
    standby.until_standby(is_blocked).await;
    let problem = standby.until_restore(|_| true).await.problem;
    assert_eq!(problem, "none of the primary's namespaces matches eu-*");
    assert!(!has_successor(&bucket));
    assert_eq!(primary.status(0).await.ownership, None);

    primary.fill(&bucket, &["eu-1"]).await;
    assert_eq!(standby.serve().await.tasks, 2);
}
