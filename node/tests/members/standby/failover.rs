//! Tests that a failover finishes whatever came before it, and that a later restore respects it.

use std::fs;

use cluster::{Bucket, Signal};
use limits::DRAIN_MS_MAX;
use serde_json::{Value, json};
use taskstore_api::v1::{self, Promotion, StandbyBlocker, StandbyPhase};

use crate::support::{
    CLUSTER, Cluster, TIMEOUT, assert_owners, claim_for, complete, elect, get, new_bucket,
};

/// Starts a primary whose running task keeps any drain from ending.
async fn busy_primary(bucket: &Bucket) -> (Cluster, v1::Lease) {
    let primary = Cluster::primary(bucket, 1).await;
    primary.fill(bucket, &["shop", "us"]).await;
    let lease = claim_for(&primary.client(&[0]).with_deadline(TIMEOUT), DRAIN_MS_MAX).await;
    (primary, lease)
}

async fn restored(bucket: &Bucket, index: Option<u64>) -> Cluster {
    let index = Value::from(index);
    let spec =
        json!({"url": bucket.url(), "clusterId": CLUSTER, "incarnation": 1, "uptoIndex": index});
    let mut copy = Cluster::restoring("c", 9, vec![format!("--restore={spec}")]);
    copy.serve().await;
    copy
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_failover_ends_the_drain_of_a_stuck_switchover() {
    let bucket = new_bucket();
    let (primary, _) = busy_primary(&bucket).await;
    let mut standby = Cluster::standby("b", &bucket, &[]);
    standby.elect(Promotion::Switchover, DRAIN_MS_MAX).await;
    let is_draining = |it: &v1::TakeoverStatus| it.phase() == v1::TakeoverPhase::Draining;
    primary.until_takeover(0, is_draining).await;
    assert!(standby.take_over(Promotion::Failover).await.lossless);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_regains_the_bucket_after_a_failover_does_not_drain() {
    let bucket = new_bucket();
    let (primary, _) = busy_primary(&bucket).await;
    bucket.toggle_outage().unwrap();
    elect(&bucket, "b", DRAIN_MS_MAX).await;
    let successors = bucket.outage_path().join(CLUSTER).join("successors");
    fs::write(successors.join("00001.failover"), "").unwrap();
    bucket.toggle_outage().unwrap();
    assert_eq!(primary.until_sealed(0).await.successor, "b");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_unreadable_segment_blocks_a_failover_after_the_fence_until_it_is_forced() {
    let bucket = new_bucket();
    let (mut primary, _) = busy_primary(&bucket).await;
    let shipped = primary.ship(bucket.destination()).await.shipped_to.unwrap();
    primary.kill(0);
    let next = format!("1/log/{:020}.segment", shipped.index + 1);
    fs::write(bucket.path().join(CLUSTER).join(next), "damaged").unwrap();

    let mut standby = Cluster::standby("b", &bucket, &[]);
    standby.elect(Promotion::Failover, 0).await;
    let blocked = standby.until_standby(|it| it.failover_wait_ms > 0).await;
    assert_eq!(
        (blocked.phase(), blocked.blocker(), blocked.failover_wait_ms),
        (StandbyPhase::Promoting, StandbyBlocker::Unreadable, 30_000)
    );
    let facts = standby.take_over(Promotion::ForcedFailover).await;
    assert_eq!((facts.lossless, facts.tasks), (false, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seal_with_another_state_hash_is_not_taken_over() {
    let bucket = new_bucket();
    let primary = Cluster::primary(&bucket, 1).await;
    let seal = bucket.path().join(CLUSTER).join("1/seals/00001.json");
    fs::create_dir(seal.parent().unwrap()).unwrap();
    fs::write(seal, json!({"index": 1, "state_hash": "other"}).to_string()).unwrap();
    let mut standby = Cluster::standby("b", &bucket, &[]);
    standby.promote(Promotion::Switchover, 0).await;
    let status =
        standby.until_restore(|it| it.facts.is_some() || it.problem.contains("state other"));
    assert_eq!(status.await.facts, None);
    primary.until_sealed(0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_restore_does_not_revive_a_namespace_that_has_failed_over() {
    let bucket = new_bucket();
    let (mut primary, _) = busy_primary(&bucket).await;
    primary.kill(0);
    let mut standby = Cluster::standby("b", &bucket, &["shop"]);
    standby.elect(Promotion::Failover, 0).await;
    let copy = restored(&bucket, None).await;
    assert_owners(&[("us", &copy)]).await;
    copy.assert_rejects(0, "WRONG_INCARNATION").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_restore_to_the_seal_of_a_split_has_the_write_that_ended_the_drain() {
    let bucket = new_bucket();
    let (primary, lease) = busy_primary(&bucket).await;
    let mut standby = Cluster::standby("b", &bucket, &["shop"]);
    standby.elect(Promotion::Switchover, DRAIN_MS_MAX).await;
    primary.until(0, |status| status.ownership.is_some()).await;
    let client = primary.client(&[0]).with_deadline(TIMEOUT);
    client.complete(complete(lease)).await.unwrap();
    let seal_index = primary.until_split(1).await.splits[0].seal_index;
    standby.serve().await;

    let copy = restored(&bucket, Some(seal_index)).await;
    let task = copy.client(&[0]).with_deadline(TIMEOUT).get(get("t")).await;
    assert_eq!(task.unwrap().state(), v1::TaskState::Completed);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_elected_split_cannot_change_its_namespaces() {
    let bucket = new_bucket();
    let (_primary, _) = busy_primary(&bucket).await;
    let mut first = Cluster::standby("b", &bucket, &["shop"]);
    first.elect(Promotion::Switchover, DRAIN_MS_MAX).await;
    first.kill(0);
    let mut again = Cluster::standby("b", &bucket, &["us"]);
    let problem = again.until_restore(|it| it.refused).await.problem;
    assert!(problem.contains("has begun to take over shop"), "{problem}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn one_of_two_recoveries_takes_over_and_the_frozen_primary_seals() {
    let bucket = new_bucket();
    let (primary, _) = busy_primary(&bucket).await;
    primary.ship_committed(0, &bucket).await.unwrap();
    primary.signal(0, Signal::STOP).unwrap();
    let recover = async |id| {
        let mut standby = Cluster::standby(id, &bucket, &[]);
        standby.timeout = std::time::Duration::from_mins(5);
        standby.promote(Promotion::Recovery, 0).await;
        let has_ended = |it: &v1::RestoreStatus| it.refused || it.facts.is_some();
        standby.until_restore(has_ended).await
    };
    let mut ended: [_; 2] = tokio::join!(recover("b"), recover("c")).into();
    ended.sort_by_key(|it| it.refused);
    let [winner, loser] = ended;
    assert!(winner.facts.unwrap().tasks > 0);
    assert_eq!(
        loser.standby.unwrap().blocker(),
        StandbyBlocker::AnotherSuccessor
    );
    primary.signal(0, Signal::CONT).unwrap();
    primary
        .until_takeover(0, |it| it.phase() == v1::TakeoverPhase::Sealed)
        .await;
}
