//! Tests that a switchover under load loses nothing, whichever process is killed at whichever step.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use limits::DRAIN_MS_MAX;
use load::queue::Queue;
use load::work::{Job, Pace, Work};
use taskstore_api::v1;
use taskstore_api::v1::{Promotion, StandbyBlocker, StandbyPhase, TakeoverPhase};
use tokio::time::timeout;
use tonic::Code;

use super::sites::{Bucket, Standby, connect};
use crate::backup::{ordered, request};
use crate::harness::{CLUSTER, Cluster, TIMEOUT};
use crate::tasks::{claim, create};

struct Echo;

impl Job for Echo {
    fn next(&self) -> Vec<v1::NewTask> {
        let id = uuid::Uuid::now_v7().to_string();
        vec![v1::NewTask {
            payload: id.clone().into(),
            id,
            // A claim whose response is lost in a kill delays the drain by this much.
            lease_ms: 5_000,
            ..Default::default()
        }]
    }

    fn result(&self, task: &v1::Task) -> Bytes {
        task.payload.clone()
    }
}

/// Producers and workers that know the addresses of all sites.
struct Load {
    work: Work,
    queue: Queue,
}

impl Load {
    fn start(sites: &[&Cluster]) -> Load {
        let queue = || Queue {
            client: connect(sites).with_deadline(3 * TIMEOUT),
            namespace: "shop".into(),
            name: format!("load-{}", sites[0].id),
        };
        let pace = Pace {
            producer_rest: Duration::from_millis(50),
            worker_rest: Duration::from_millis(50),
            claim_tasks: 10,
            backlog: usize::MAX,
        };
        let work = Work::start(
            Arc::new(Echo),
            pace,
            vec![queue(), queue()],
            vec![queue(), queue()],
        );
        Load {
            work,
            queue: queue(),
        }
    }

    async fn advance(&self) {
        let mut progress = self.work.ledger.progress.subscribe();
        let wanted = progress.borrow().completed + 10;
        let advanced = timeout(TIMEOUT, progress.wait_for(|now| now.completed >= wanted));
        advanced.await.expect("the load advances").unwrap();
    }

    /// Checks that the serving store has every acknowledged task, and that each was completed once.
    async fn finish(mut self) {
        self.advance().await;
        timeout(TIMEOUT, self.work.finish())
            .await
            .expect("no task is lost")
            .unwrap();
        let mut tasks = self.queue.tasks().await.unwrap();
        tasks.sort_by(|one, other| one.id.cmp(&other.id));
        let seen = self.work.ledger.seen();
        assert!(tasks.iter().map(|task| &task.id).eq(seen.created.keys()));
        for task in tasks {
            assert_eq!(task.result, task.id.as_bytes(), "{task:?}");
        }
        assert_eq!(seen.completed_twice().next(), None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_follow_a_switchover_and_a_failback_and_lose_nothing() {
    let bucket = Bucket::new();
    let primary = bucket.primary(1).await;
    let mut standby = Standby::start("b", vec![bucket.follow(CLUSTER)]);
    let mut back = Standby::start("c", vec![bucket.follow("b")]);
    let load = Load::start(&[&primary, &standby.cluster, &back.cluster]);
    standby.until_following().await;
    load.advance().await;

    standby.promote(Promotion::Switchover, 30_000).await;
    let facts = standby.serve().await;
    assert!(facts.lossless && facts.is_claimed, "{facts:?}");
    assert!(
        !standby
            .cluster
            .data_dir(0)
            .join("restoring/standby")
            .exists()
    );
    assert_eq!(standby.cluster.status(0).await.takeover, None);
    load.advance().await;

    assert_eq!(primary.until_sealed(0).await.successor, "b");
    let sealed = primary.status(0).await.raft.unwrap();
    assert_eq!(facts.state_hash, sealed.state_hash);
    primary.assert_rejects(0, "WRONG_INCARNATION").await;
    primary.until_metric(0, "taskstore_sealed 1").await;
    primary.until_metric(0, "taskstore_ready 0").await;
    let withdrawn = primary.set_takeover(None).await.unwrap_err();
    assert_eq!(withdrawn.code(), Code::FailedPrecondition);
    let (_, backup) = ordered(&primary, 0, request(&bucket.url(), "last"))
        .await
        .unwrap();
    assert_eq!(backup.state_hash, sealed.state_hash);

    standby.cluster.allow_takeover(bucket.destination()).await;
    back.until_following().await;
    back.promote(Promotion::Switchover, 0).await;
    assert!(back.serve().await.lossless);
    assert_eq!(back.cluster.members[0].identity().incarnation, 3);
    load.finish().await;
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Step {
    Following,
    Elected,
    Draining,
    Sealed,
    Finishing,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Victim {
    Standby,
    StandbyAndVolume,
    Leader,
    AllPrimaryMembers,
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kill_at_any_step_of_a_switchover_loses_nothing() {
    use {Step::*, Victim::*};
    let seed = trials::seed("--test members a_kill_at_any_step_of_a_switchover");
    let mut rng = fastrand::Rng::with_seed(seed);
    for victims in [[Standby, StandbyAndVolume], [Leader, AllPrimaryMembers]] {
        let steps = [Following, Elected, Draining, Sealed, Finishing];
        let mut cases = steps
            .map(|step| victims.map(|victim| (step, victim)))
            .concat();
        rng.shuffle(&mut cases);
        cases.truncate(trials::count(1, cases.len()));
        for (step, victim) in cases {
            println!("killing {victim:?} at {step:?}");
            switch_over_with_kill(step, victim).await;
        }
    }
}

async fn switch_over_with_kill(kill_at: Step, victim: Victim) {
    let bucket = Bucket::new();
    let mut primary = bucket.primary(3).await;
    let mut standby = Standby::start("b", vec![bucket.follow(CLUSTER)]);
    let load = Load::start(&[&primary, &standby.cluster]);
    // The drain lasts until this task is completed.
    let client = primary.client(&[0, 1, 2]).with_deadline(TIMEOUT);
    client.create(create("running")).await.unwrap();
    let long = v1::ClaimRequest {
        lease_ms: DRAIN_MS_MAX,
        ..claim(30_000)
    };
    let running = v1::CompleteRequest {
        lease: Some(v1::Lease {
            namespace: "shop".into(),
            id: "running".into(),
            lease_token: client.claim(long).await.unwrap().tasks[0].lease_token,
            ..Default::default()
        }),
        ..Default::default()
    };
    let client = client.with_deadline(Duration::from_secs(1));
    for step in [
        Step::Following,
        Step::Elected,
        Step::Draining,
        Step::Sealed,
        Step::Finishing,
    ] {
        let has_reached = |phase: StandbyPhase| {
            move |status: &v1::RestoreStatus| {
                let standby = status.standby.as_ref();
                status.facts.is_some() || standby.is_some_and(|it| it.phase() >= phase)
            }
        };
        match step {
            Step::Following => load.advance().await,
            Step::Elected => {
                standby.promote(Promotion::Switchover, DRAIN_MS_MAX).await;
                standby.until(has_reached(StandbyPhase::Promoting)).await;
            }
            Step::Draining => drop(
                primary
                    .until_takeover(0, |it| it.phase() >= TakeoverPhase::Draining)
                    .await,
            ),
            Step::Sealed => {
                // A primary that restarts seals without a drain.
                let complete = async { while client.complete(running.clone()).await.is_err() {} };
                tokio::select! {
                    () = complete => {}
                    _ = primary.until_sealed(0) => {}
                }
                primary.until_sealed(0).await;
            }
            Step::Finishing => drop(standby.until(has_reached(StandbyPhase::Finishing)).await),
        }
        if step == kill_at {
            kill(victim, &mut primary, &mut standby).await;
        }
        if step == Step::Following {
            // Later steps must work without the regular shipper.
            primary.ship(bucket.destination()).await;
        }
    }
    assert!(standby.serve().await.lossless);
    load.finish().await;
}

async fn kill(victim: Victim, primary: &mut Cluster, standby: &mut Standby) {
    let killed = match victim {
        Victim::Leader => vec![primary.leader().await],
        Victim::AllPrimaryMembers => vec![0, 1, 2],
        Victim::Standby | Victim::StandbyAndVolume => {
            standby.cluster.kill(0);
            if victim == Victim::StandbyAndVolume {
                fs::remove_dir_all(standby.cluster.data_dir(0)).unwrap();
            }
            return standby.resume();
        }
    };
    killed.iter().for_each(|index| primary.kill(*index));
    killed.iter().for_each(|index| primary.start(*index));
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_two_racing_standbys_takes_over_and_waits_for_its_access_rules() {
    let bucket = Bucket::new();
    let primary = bucket.primary(1).await;
    let arguments = vec![bucket.follow(CLUSTER), "--restore-closed".into()];
    let [mut one, mut other] = ["b", "c"].map(|id| Standby::start(id, arguments.clone()));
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

    let rejected = loser.until(|status| status.refused).await;
    assert_eq!(
        rejected.standby.unwrap().blocker(),
        StandbyBlocker::AnotherSuccessor
    );
    let named = format!("the store {successor} has taken over");
    assert!(rejected.problem.contains(&named), "{}", rejected.problem);

    winner.serve().await;
    winner.cluster.assert_rejects(0, "NOT_READY").await;
    let mut admin = winner.cluster.admin(0).await;
    admin
        .set_access(v1::SetAccessRequest { access: None })
        .await
        .unwrap();
    let client = winner.cluster.client(&[0]).with_deadline(TIMEOUT);
    client.create(create("t")).await.unwrap();
    assert_eq!(client.incarnation(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocked_promotion_names_its_reason_and_changes_nothing() {
    let bucket = Bucket::new();
    let primary = Cluster::serving(1).await;
    primary.ship(bucket.destination()).await;
    let mut lost = Standby::start("c", vec![bucket.follow("mistyped")]);
    let mut standby = Standby::start("b", vec![bucket.follow(CLUSTER)]);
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
    standby.cluster.until_metric(0, metric).await;
    assert!(!bucket.has_successor() && !bucket.path().join("mistyped").exists());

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
