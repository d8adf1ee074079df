//! Tests that a namespace has one owner, however a split races another split, a failover or an in-place restore.
//!
//! A failover without a seal waits 30 s, so those orders run only with all trials.

use std::fs;

use limits::DRAIN_MS_MAX;
use serde_json::json;
use taskstore_api::v1::{self, Promotion, StandbyBlocker};

use super::sites::{Bucket, Standby, assert_owners, first_member};
use crate::backup::{ordered, request};
use crate::harness::{CLUSTER, Cluster, TIMEOUT};
use crate::tasks::claim;

async fn assert_rejected(standby: &mut Standby, blocker: StandbyBlocker, winner: &str) {
    let rejected = standby.until(|it| it.refused).await;
    assert_eq!(rejected.standby.unwrap().blocker(), blocker);
    let named = format!("the store {winner}");
    assert!(rejected.problem.contains(&named), "{}", rejected.problem);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_two_racing_splits_gets_the_namespace() {
    let bucket = Bucket::new();
    let primary = bucket.primary(1).await;
    primary.fill(&bucket, &["shop", "us"]).await;
    let start = |id| Standby::start(id, vec![bucket.split(CLUSTER, &["shop"])]);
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
    assert_owners(&[("us", &primary), ("shop", &winner.cluster)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_record_ends_a_drain_and_gets_only_what_is_left() {
    let bucket = Bucket::new();
    let primary = bucket.primary(1).await;
    primary.fill(&bucket, &["shop", "shop-2", "us"]).await;
    let long = v1::ClaimRequest {
        lease_ms: DRAIN_MS_MAX,
        ..claim(30_000)
    };
    let client = primary.client(&[0]).with_deadline(TIMEOUT);
    assert_eq!(client.claim(long).await.unwrap().tasks.len(), 1);
    let mut first = Standby::start("b", vec![bucket.split(CLUSTER, &["shop"])]);
    let mut second = Standby::start("c", vec![bucket.split(CLUSTER, &["shop*"])]);
    let mut rest = Standby::start("d", vec![bucket.follow(CLUSTER)]);
    first.elect(Promotion::Switchover, DRAIN_MS_MAX).await;
    primary.until(0, |status| status.ownership.is_some()).await;
    second.elect(Promotion::Switchover, 0).await;
    rest.elect(Promotion::Switchover, 0).await;
    let promoted = tokio::join!(first.serve(), second.serve(), rest.serve());
    assert!(promoted.0.lossless && promoted.1.lossless && promoted.2.lossless);
    let (first, second, rest) = (&first.cluster, &second.cluster, &rest.cluster);
    assert_owners(&[("shop", first), ("shop-2", second), ("us", rest)]).await;
    primary.until_sealed(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_split_races_a_failover() {
    for is_split_first in [false, true].into_iter().take(trials::count(1, 2)) {
        let bucket = Bucket::new();
        let mut primary = bucket.primary(1).await;
        primary.fill(&bucket, &["shop", "us"]).await;
        primary.kill(0);
        let mut whole = Standby::start("b", vec![bucket.follow(CLUSTER)]);
        let mut split = Standby::start("c", vec![bucket.split(CLUSTER, &["shop"])]);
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
        assert_owners(&[("us", &whole.cluster), ("shop", &split.cluster)]).await;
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
    primary.start_as(0, first_member(9), &arguments);
    primary.until(0, |status| status.raft.is_some()).await;
    primary.kill(0);
    primary.start(0);
    primary.ship(bucket.destination()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_split_races_an_in_place_restore() {
    use Restored::*;
    let orders = [AfterTheSeal, BeforeTheRecord, BeforeTheSeal];
    for order in orders.into_iter().take(trials::count(1, orders.len())) {
        println!("{order:?}");
        let bucket = Bucket::new();
        let mut primary = bucket.primary(1).await;
        primary.fill(&bucket, &["eu-1", "us"]).await;
        let early = ordered(&primary, 0, request(&bucket.url(), "early")).await;
        let index = early.unwrap().1.log_id.unwrap().index;
        primary.fill(&bucket, &["eu-2"]).await;
        let mut standby = Standby::start("b", vec![bucket.split(CLUSTER, &["eu-*"])]);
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
        assert_owners(&[("us", &primary), ("eu-1", &standby.cluster)]).await;
    }
}
