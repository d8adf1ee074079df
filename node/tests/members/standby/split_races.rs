//! Tests that a namespace has one owner, however a split races another split, a failover or an in-place restore.
//!
//! A failover without a seal waits 30 s, so those orders run only with all trials.

use std::fs;

use cluster::{Bucket, member_id};
use limits::DRAIN_MS_MAX;
use serde_json::json;
use taskstore_api::v1::{Promotion, StandbyBlocker};

use crate::support::{CLUSTER, Cluster, TIMEOUT, assert_owners, claim_for, new_bucket};

async fn assert_rejected(standby: &mut Cluster, blocker: StandbyBlocker, winner: &str) {
    let rejected = standby.until_restore(|it| it.refused).await;
    assert_eq!(rejected.standby.unwrap().blocker(), blocker);
    let named = format!("the store {winner}");
    assert!(rejected.problem.contains(&named), "{}", rejected.problem);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_two_racing_splits_gets_the_namespace() {
    let bucket = new_bucket();
    let primary = Cluster::primary(&bucket, 1).await;
    primary.fill(&bucket, &["shop", "us"]).await;
    let start = |id| Cluster::standby(id, &bucket, &["shop"]);
    let [mut one, mut other] = ["b", "c"].map(start);
    tokio::join!(one.until_following(), other.until_following());
    tokio::join!(
        one.promote(Promotion::Switchover, 0),
        other.promote(Promotion::Failover, 0)
    );
    let successor = primary.until_split(1).await.splits.remove(0).successor;
    let (mut winner, mut loser) = match successor == "b" {
        true => (one, other),
        false => (other, one),
    };
    assert_rejected(&mut loser, StandbyBlocker::NamespaceMoved, &successor).await;
    winner.serve().await;
    assert_owners(&[("us", &primary), ("shop", &winner)]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_later_record_ends_a_drain_and_gets_only_what_is_left() {
    let bucket = new_bucket();
    let primary = Cluster::primary(&bucket, 1).await;
    primary.fill(&bucket, &["shop", "shop-2", "us"]).await;
    let client = primary.client(&[0]).with_deadline(TIMEOUT);
    claim_for(&client, DRAIN_MS_MAX).await;
    let mut first = Cluster::standby("b", &bucket, &["shop"]);
    let mut second = Cluster::standby("c", &bucket, &["shop*"]);
    let mut rest = Cluster::standby("d", &bucket, &[]);
    first.elect(Promotion::Switchover, DRAIN_MS_MAX).await;
    primary.until(0, |status| status.ownership.is_some()).await;
    second.elect(Promotion::Switchover, 0).await;
    rest.elect(Promotion::Switchover, 0).await;
    let promoted = tokio::join!(first.serve(), second.serve(), rest.serve());
    assert!(promoted.0.lossless && promoted.1.lossless && promoted.2.lossless);
    assert_owners(&[("shop", &first), ("shop-2", &second), ("us", &rest)]).await;
    primary.until_sealed(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_split_races_a_failover() {
    for is_split_first in [false, true].into_iter().take(trials::count(1, 2)) {
        let bucket = new_bucket();
        let mut primary = Cluster::primary(&bucket, 1).await;
        primary.fill(&bucket, &["shop", "us"]).await;
        primary.kill(0);
        let mut whole = Cluster::standby("b", &bucket, &[]);
        let mut split = Cluster::standby("c", &bucket, &["shop"]);
        split.until_following().await;
        if !is_split_first {
            whole.elect(Promotion::Failover, 0).await;
            split.promote(Promotion::Failover, 0).await;
            assert_rejected(&mut split, StandbyBlocker::AnotherSuccessor, "b").await;
            continue;
        }
        split.elect(Promotion::Failover, 0).await;
        tokio::join!(
            whole.take_over(Promotion::Failover),
            split.take_over(Promotion::Failover)
        );
        assert_owners(&[("us", &whole), ("shop", &split)]).await;
        primary.start(0);
        assert_eq!(primary.until_sealed(0).await.successor, "b");
        assert_eq!(primary.until_split(1).await.splits[0].successor, "c");
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Restored {
    AfterTheSeal,
    BeforeTheRecord,
    BeforeTheSeal,
}

/// Rolls the killed store back to the backup `early`.
async fn restore_in_place(primary: &mut Cluster, bucket: &Bucket, index: u64, allows: bool) {
    fs::remove_dir_all(primary.data_dir(0)).unwrap();
    let url = bucket.url();
    let spec = json!({"url": url, "clusterId": CLUSTER, "incarnation": 1, "backup": "early", "uptoIndex": index});
    let mut arguments = vec![format!("--restore={spec}")];
    arguments.extend(allows.then(|| format!("--allow-takeover={}", json!({"url": url}))));
    primary.start_as(0, member_id(9, 1), &arguments);
    primary.until_raft(0, |_| true).await;
    primary.kill(0);
    primary.start(0);
    primary.ship(bucket.destination()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_split_races_an_in_place_restore() {
    use Restored::*;
    let orders = [AfterTheSeal, BeforeTheRecord, BeforeTheSeal];
    for order in orders.into_iter().take(trials::count(1, orders.len())) {
        println!("{order:?}");
        let bucket = new_bucket();
        let mut primary = Cluster::primary(&bucket, 1).await;
        primary.fill(&bucket, &["eu-1", "us"]).await;
        let early = primary.backup(0, bucket.backup("early")).await;
        let index = early.log_id.unwrap().index;
        primary.fill(&bucket, &["eu-2"]).await;
        let mut standby = Cluster::standby("b", &bucket, &["eu-*"]);
        standby.until_following().await;
        let facts = if order == AfterTheSeal {
            let facts = standby.take_over(Promotion::Switchover).await;
            primary.kill(0);
            restore_in_place(&mut primary, &bucket, index, false).await;
            facts
        } else {
            primary.kill(0);
            if order == BeforeTheSeal {
                standby.elect(Promotion::Switchover, 0).await;
            }
            restore_in_place(&mut primary, &bucket, index, true).await;
            standby.take_over(Promotion::Failover).await
        };
        // The rollback removes the task in `eu-2` only if it precedes the record.
        let expected = match order {
            AfterTheSeal => (1, true, 2),
            BeforeTheRecord => (9, true, 1),
            BeforeTheSeal => (1, false, 2),
        };
        assert_eq!((facts.incarnation, facts.lossless, facts.tasks), expected);
        assert_owners(&[("us", &primary), ("eu-1", &standby)]).await;
    }
}
