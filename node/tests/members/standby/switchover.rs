//! Tests a switchover under load, racing standbys, and promotions that are blocked.

use limits::DRAIN_MS_MAX;
use taskstore_api::v1;
use taskstore_api::v1::{Promotion, StandbyBlocker, StandbyPhase};
use tonic::Code;

use crate::support::{
    CLUSTER, Cluster, Load, TIMEOUT, create, has_successor, new_bucket, rejection,
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn clients_follow_a_switchover_and_a_failback_and_lose_nothing() {
    let bucket = new_bucket();
    let primary = Cluster::primary(&bucket, 1).await;
    let mut standby = Cluster::standby("b", &bucket, &[]);
    let mut back = Cluster::restoring("c", 2, vec![bucket.follow("b", &[])]);
    let mut load = Load::start("shop", &[&primary, &standby, &back]);
    standby.until_following().await;
    load.advance().await;

    standby.promote(Promotion::Switchover, 30_000).await;
    let facts = standby.serve().await;
    assert!(facts.lossless && facts.is_claimed, "{facts:?}");
    assert!(!standby.data_dir(0).join("restoring/standby").exists());
    assert_eq!(standby.status(0).await.takeover, None);
    load.advance().await;

    assert_eq!(primary.until_sealed(0).await.successor, "b");
    let sealed = primary.raft(0).await;
    assert_eq!(facts.state_hash, sealed.state_hash);
    primary.assert_rejects(0, "WRONG_INCARNATION").await;
    primary.until_metric(0, "taskstore_sealed 1").await;
    primary.until_metric(0, "taskstore_ready 0").await;
    let withdrawn = rejection(primary.set_takeover(None).await);
    assert_eq!(withdrawn.code(), Code::FailedPrecondition);
    let backup = primary.backup(0, bucket.backup("last")).await;
    assert_eq!(backup.state_hash, sealed.state_hash);

    standby.allow_takeover(bucket.destination()).await;
    back.until_following().await;
    back.promote(Promotion::Switchover, 0).await;
    assert!(back.serve().await.lossless);
    assert_eq!(back.members[0].incarnation(), 3);
    load.finish().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn one_of_two_racing_standbys_takes_over_and_waits_for_its_access_rules() {
    let bucket = new_bucket();
    let primary = Cluster::primary(&bucket, 1).await;
    let arguments = vec![bucket.follow(CLUSTER, &[]), "--restore-closed".into()];
    let [mut one, mut other] = ["b", "c"].map(|id| Cluster::restoring(id, 2, arguments.clone()));
    tokio::join!(one.until_following(), other.until_following());
    tokio::join!(
        one.promote(Promotion::Switchover, 0),
        other.promote(Promotion::Failover, 0)
    );
    let successor = primary.until_sealed(0).await.successor;
    let (mut winner, mut loser) = if successor == "b" {
        (one, other)
    } else {
        (other, one)
    };

    let rejected = loser.until_restore(|status| status.refused).await;
    assert_eq!(
        rejected.standby.unwrap().blocker(),
        StandbyBlocker::AnotherSuccessor
    );
    let named = format!("the store {successor} has taken over");
    assert!(rejected.problem.contains(&named), "{}", rejected.problem);

    winner.serve().await;
    winner.assert_rejects(0, "NOT_READY").await;
    winner.set_access(0, None).await.unwrap();
    let client = winner.client(&[0]).with_deadline(TIMEOUT);
    client.create(create("t")).await.unwrap();
    assert_eq!(client.incarnation(), 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_blocked_promotion_names_its_reason_and_changes_nothing() {
    let bucket = new_bucket();
    let primary = Cluster::serving(1).await;
    primary.ship(bucket.destination()).await;
    let mut lost = Cluster::restoring("c", 2, vec![bucket.follow("mistyped", &[])]);
    let mut standby = Cluster::standby("b", &bucket, &[]);
    for (standby, blocker) in [
        (&mut lost, StandbyBlocker::ClusterNotFound),
        (&mut standby, StandbyBlocker::TakeoverNotAllowed),
    ] {
        standby.promote(Promotion::Failover, 0).await;
        standby.promote(Promotion::Switchover, 0).await;
        let blocked = standby
            .until_standby(|it| it.blocker() == blocker && it.requested() == Promotion::Failover);
        assert_eq!(blocked.await.phase(), StandbyPhase::Following);
    }
    let metric = r#"taskstore_standby_blocked{reason="takeover_not_allowed"} 1"#;
    standby.until_metric(0, metric).await;
    assert!(!has_successor(&bucket) && !bucket.path().join("mistyped").exists());

    let promote = |drain_ms| v1::PromoteRequest {
        promotion: Promotion::Switchover.into(),
        drain_ms,
    };
    let mut admin = primary.admin(0).await;
    let too_long = admin.promote(promote(DRAIN_MS_MAX + 1)).await.unwrap_err();
    assert_eq!(too_long.message(), "drain_ms must be at most 3600000");
    let no_standby = admin.promote(promote(0)).await.unwrap_err();
    assert_eq!(no_standby.code(), Code::FailedPrecondition);

    primary.allow_takeover(bucket.destination()).await;
    assert!(standby.serve().await.lossless);
}
