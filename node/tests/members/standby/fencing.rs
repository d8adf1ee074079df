//! Tests that a primary which was away or cut off from the bucket stops serving.

use std::time::Duration;

use cluster::{Bucket, Signal, member_id};
use serde_json::json;
use taskstore_api::v1::{self, Promotion};

use crate::support::{CLUSTER, Cluster, TIMEOUT, claim_one, create, elect, new_bucket};

/// Checks that the primary serves nobody during an outage of the bucket, and is sealed afterwards.
async fn assert_fenced(primary: &Cluster, bucket: &Bucket) {
    primary.assert_rejects(0, "NOT_READY").await;
    let waiting = primary.until_takeover(0, |it| it.awaits_check && !it.problem.is_empty());
    assert_eq!(waiting.await.phase(), v1::TakeoverPhase::Allowed);
    primary.assert_rejects(0, "NOT_READY").await;
    bucket.toggle_outage().unwrap();
    assert_eq!(primary.until_sealed(0).await.successor, "b");
    primary.assert_rejects(0, "WRONG_INCARNATION").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_failover_takes_what_was_shipped_and_the_thawed_primary_grants_no_claim() {
    let bucket = new_bucket();
    let primary = Cluster::primary(&bucket, 1).await;
    let client = primary.client(&[0]).with_deadline(TIMEOUT);
    client.create(create("running")).await.unwrap();
    let before = claim_one(&client).await;
    client.create(create("waiting")).await.unwrap();
    primary.ship(bucket.destination()).await;
    primary.signal(0, Signal::STOP).unwrap();

    let mut standby = Cluster::standby("b", &bucket, &[]);
    standby.promote(Promotion::Failover, 0).await;
    assert!(!standby.serve().await.lossless);
    let client = standby.client(&[0]).with_deadline(TIMEOUT);
    let leases = [claim_one(&client).await, claim_one(&client).await];
    assert!(
        leases
            .iter()
            .all(|lease| lease.lease_token > before.lease_token)
    );

    bucket.toggle_outage().unwrap();
    primary.signal(0, Signal::CONT).unwrap();
    assert_fenced(&primary, &bucket).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_primary_that_returns_by_restart_recovery_or_restore_grants_no_claim() {
    for way in ["restart", "recovery", "restore"] {
        let bucket = new_bucket();
        let mut primary = Cluster::serving(1).await;
        let client = primary.client(&[0]).with_deadline(TIMEOUT);
        client.create(create("t")).await.unwrap();
        primary.ship(bucket.destination()).await;
        let spec = json!({"url": bucket.url(), "clusterId": CLUSTER, "incarnation": 1});
        // A new incarnation takes the permission from its argument.
        let mode = match way {
            "recovery" => Some(format!("--rewrite-from={}", member_id(1, 1))),
            "restore" => Some(format!("--restore={spec}")),
            _ => None,
        };
        if mode.is_none() {
            primary.allow_takeover(bucket.destination()).await;
        }
        primary.kill(0);
        elect(&bucket, "b", 30_000).await;
        if way == "restore" {
            std::fs::remove_dir_all(primary.data_dir(0)).unwrap();
        }
        if let Some(mode) = mode {
            let allow = format!("--allow-takeover={}", json!({"url": bucket.url()}));
            primary.start_as(0, member_id(9, 1), &[mode, allow]);
            primary.until_raft(0, |_| true).await;
            primary.kill(0);
        }
        bucket.toggle_outage().unwrap();
        primary.start(0);
        assert_fenced(&primary, &bucket).await;
        let marker = bucket.path().join(CLUSTER).join("9/primary.json");
        assert!(!marker.exists(), "{way}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_primary_serves_through_a_bucket_outage_and_seals_when_it_ends() {
    let bucket = new_bucket();
    let mut primary = Cluster::primary(&bucket, 3).await;
    let is_cleared = |takeover: &v1::TakeoverStatus| !takeover.awaits_check;
    for index in 0..3 {
        primary.until_takeover(index, is_cleared).await;
    }
    bucket.toggle_outage().unwrap();
    let leader = primary.leader().await;
    primary.kill(leader);
    // If the restarted member won the election, no leader could vouch for it.
    primary.leader().await;
    primary.start(leader);
    primary.until_takeover(leader, is_cleared).await;
    elect(&bucket, "b", 0).await;
    let client = primary.client(&[leader]).with_deadline(TIMEOUT);
    client.create(create("t")).await.unwrap();

    bucket.toggle_outage().unwrap();
    for index in 0..3 {
        primary.until_sealed(index).await;
        primary.assert_rejects(index, "WRONG_INCARNATION").await;
    }
    // A sealed store can still be healed.
    let reserve = v1::ReserveMembersRequest {
        operation_id: "heal".into(),
        count: 1,
    };
    let mut admin = primary.admin(primary.leader().await).await;
    admin.reserve_members(reserve).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_bucket_does_not_pass_the_successor_check() {
    let bucket = new_bucket();
    let mut primary = Cluster::primary(&bucket, 1).await;
    primary.kill(0);
    std::fs::remove_dir_all(bucket.path().join(CLUSTER)).unwrap();
    primary.start(0);
    let checked = primary.until_takeover(0, |it| !it.awaits_check || !it.problem.is_empty());
    let checked = checked.await;
    assert!(
        checked.awaits_check && checked.problem.contains("primary.json"),
        "{checked:?}"
    );
    primary.assert_rejects(0, "NOT_READY").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_withdrawal_during_an_outage_still_finds_the_successor() {
    let bucket = new_bucket();
    let primary = Cluster::primary(&bucket, 1).await;
    bucket.toggle_outage().unwrap();
    elect(&bucket, "b", 0).await;
    primary.set_takeover(None).await.unwrap();
    bucket.toggle_outage().unwrap();
    assert_eq!(primary.until_sealed(0).await.successor, "b");
}

#[tokio::test(flavor = "multi_thread")]
async fn withdrawing_the_permission_ends_the_wait_for_the_bucket() {
    let bucket = new_bucket();
    let mut primary = Cluster::primary(&bucket, 1).await;
    primary.kill(0);
    bucket.toggle_outage().unwrap();
    primary.start(0);
    primary.until_takeover(0, |it| it.awaits_check).await;
    primary
        .until_metric(0, "taskstore_awaiting_successor_check 1")
        .await;
    // A busy machine may cause an election.
    let withdraw = async || primary.set_takeover(None).await;
    primary.wait("the withdrawal", withdraw).await.unwrap();
    let client = primary.client(&[0]).with_deadline(TIMEOUT);
    client.create(create("t")).await.unwrap();
    assert_eq!(client.incarnation(), 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_primary_that_awaits_its_check_serves_no_watch_and_fails_the_probe() {
    let bucket = new_bucket();
    let mut primary = Cluster::primary(&bucket, 1).await;
    primary.kill(0);
    bucket.toggle_outage().unwrap();
    primary.start(0);
    // The operator's view does not change, so it leaves the member alone.
    primary.until_ready(0).await;
    primary.until_takeover(0, |it| it.awaits_check).await;

    taskstore_api::tls::install_crypto_provider();
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let address = primary.members[0].address(|ports| ports.health);
    let client = primary.client(&[0]).with_deadline(Duration::from_secs(5));
    let observe = async || {
        let probe = http.get(format!("http://{address}/ready")).send();
        let watch = client.changes(v1::ChangesRequest {
            namespace: "shop".into(),
            ..Default::default()
        });
        let rejection = watch.await.err().map(|it| it.reason().to_owned());
        (probe.await.unwrap().status().as_u16(), rejection)
    };
    assert_eq!(observe().await, (503, Some("NOT_READY".into())));
    bucket.toggle_outage().unwrap();
    primary.until_takeover(0, |it| !it.awaits_check).await;
    assert_eq!(observe().await, (200, None));
}
