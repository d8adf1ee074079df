//! Tests that a switchover or a split under load loses nothing, whichever process is killed at whichever step.

use std::fs;
use std::time::Duration;

use limits::DRAIN_MS_MAX;
use taskstore_api::v1::{self, Promotion, StandbyPhase, TakeoverPhase};

use crate::support::{Cluster, Load, TIMEOUT, claim_for, complete, create, new_bucket};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Step {
    Following,
    Elected,
    Draining,
    Sealed,
    Finishing,
}

const STEPS: [Step; 5] = [
    Step::Following,
    Step::Elected,
    Step::Draining,
    Step::Sealed,
    Step::Finishing,
];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Victim {
    Standby,
    StandbyAndVolume,
    Leader,
    AllPrimaryMembers,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_kill_at_any_step_of_a_switchover_loses_nothing() {
    use Victim::*;
    let seed = trials::seed("--test members a_kill_at_any_step_of_a_switchover");
    let mut rng = fastrand::Rng::with_seed(seed);
    for victims in [[Standby, StandbyAndVolume], [Leader, AllPrimaryMembers]] {
        sample(&mut rng, &victims, &[]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_kill_at_any_step_of_a_split_loses_nothing_and_pauses_no_other_namespace() {
    use Victim::*;
    let seed = trials::seed("--test members a_kill_at_any_step_of_a_split");
    let victims = [Standby, StandbyAndVolume, Leader, AllPrimaryMembers];
    let mut rng = fastrand::Rng::with_seed(seed);
    sample(&mut rng, &victims, &["shop", "eu-*"]).await;
}

/// Runs one pair of a step and a victim, or all of them.
async fn sample(rng: &mut fastrand::Rng, victims: &[Victim], namespaces: &[&str]) {
    let of_step = |step| victims.iter().map(move |victim| (step, *victim));
    let mut cases: Vec<_> = STEPS.into_iter().flat_map(of_step).collect();
    rng.shuffle(&mut cases);
    cases.truncate(trials::count(1, cases.len()));
    for (step, victim) in cases {
        println!("killing {victim:?} at {step:?}");
        switch_over_with_kill(step, victim, namespaces).await;
    }
}

/// Waits until the whole store or a split has reached the phase.
async fn until_phase(primary: &Cluster, phase: TakeoverPhase) {
    let has_reached = |status: &v1::MemberStatus| {
        let mut splits = status.ownership.iter().flat_map(|it| &it.splits);
        status
            .takeover
            .as_ref()
            .is_some_and(|it| it.phase() >= phase)
            || splits.any(|split| !split.draining || phase == TakeoverPhase::Draining)
    };
    primary.until(0, has_reached).await;
}

/// Without `namespaces`, the whole store switches over.
async fn switch_over_with_kill(kill_at: Step, victim: Victim, namespaces: &[&str]) {
    let bucket = new_bucket();
    let mut primary = Cluster::primary(&bucket, 3).await;
    let mut standby = Cluster::standby("b", &bucket, namespaces);
    let both = [&primary, &standby];
    let mut moving = vec![Load::start("shop", &both)];
    let mut staying = None;
    if !namespaces.is_empty() {
        moving.push(Load::start("eu-1", &both));
        staying = Some(Load::start("us", &[&primary]));
    }
    // The drain lasts until this task is completed.
    let client = primary.client(&[0, 1, 2]).with_deadline(TIMEOUT);
    client.create(create("running")).await.unwrap();
    let running = complete(claim_for(&client, DRAIN_MS_MAX).await);
    let client = client.with_deadline(Duration::from_secs(1));
    for step in STEPS {
        let has_reached = |phase: StandbyPhase| {
            move |status: &v1::RestoreStatus| {
                let standby = status.standby.as_ref();
                status.facts.is_some() || standby.is_some_and(|it| it.phase() >= phase)
            }
        };
        match step {
            Step::Following => {
                for load in &mut moving {
                    load.advance().await;
                }
            }
            Step::Elected => {
                standby.promote(Promotion::Switchover, DRAIN_MS_MAX).await;
                standby
                    .until_restore(has_reached(StandbyPhase::Promoting))
                    .await;
            }
            Step::Draining => until_phase(&primary, TakeoverPhase::Draining).await,
            Step::Sealed => {
                // A primary that restarts seals without a drain.
                let complete = async { while client.complete(running.clone()).await.is_err() {} };
                tokio::select! {
                    () = complete => {}
                    () = until_phase(&primary, TakeoverPhase::Sealed) => {}
                }
                until_phase(&primary, TakeoverPhase::Sealed).await;
            }
            Step::Finishing => {
                let is_finishing = has_reached(StandbyPhase::Finishing);
                standby.until_restore(is_finishing).await;
            }
        }
        // Neither the drain nor the wait for the new store can end before this does.
        if let Some(load) = &mut staying {
            load.advance().await;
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
    for load in moving.into_iter().chain(staying) {
        load.finish().await;
    }
}

async fn kill(victim: Victim, primary: &mut Cluster, standby: &mut Cluster) {
    let killed = match victim {
        Victim::Leader => vec![primary.leader().await],
        Victim::AllPrimaryMembers => vec![0, 1, 2],
        Victim::Standby | Victim::StandbyAndVolume => {
            standby.kill(0);
            if victim == Victim::StandbyAndVolume {
                fs::remove_dir_all(standby.data_dir(0)).unwrap();
            }
            return standby.start(0);
        }
    };
    killed.iter().for_each(|index| primary.kill(*index));
    killed.iter().for_each(|index| primary.start(*index));
}
