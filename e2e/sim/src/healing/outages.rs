//! Several members are sick at once.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{JOINS_WITHIN, REPLACED_WITHIN, hang, or_fail};
use crate::checks::status::UNREADY_WITHIN;
use crate::checks::{Invariant, Violation};
use crate::pick;
use crate::store::until;
use crate::testbed::{Sickness, Testbed};
use crate::user::seconds;

/// A disk counts as stalled for 30 s after it returns.
const HEALS_WITHIN: Duration = Duration::from_secs(90);

/// Most or all disks hang, and return one by one. The store must heal with the same members.
pub async fn hung_quorum(testbed: &Testbed) -> Result<(), Violation> {
    let (mut nodes, store) = (testbed.nodes.clone(), testbed.store());
    fastrand::shuffle(&mut nodes);
    nodes.truncate(fastrand::usize(nodes.len() / 2 + 1..=nodes.len()));
    let thaw = CancellationToken::new();
    let hangs = nodes.chunks(1).map(async |node| {
        sleep(seconds(0..5)).await;
        let lasting = async {
            thaw.cancelled().await;
            sleep(seconds(0..10)).await;
        };
        testbed.inflict(hang(), node, lasting).await;
    });
    let outage = async {
        sleep(UNREADY_WITHIN + Duration::from_secs(6)).await;
        // Each new reason restarts the timer of the alert.
        let reason = || store.condition("Ready")["reason"].clone();
        let first = reason();
        if (timeout(seconds(20..40), until(|| reason() != first)).await).is_ok() {
            let detail = format!("the reason changes from {first} to {}", reason());
            return Err(Invariant::Readiness.broken(detail));
        }
        thaw.cancel();
        Ok(())
    };
    tokio::join!(join_all(hangs), or_fail(outage));
    heal(testbed).await?;
    // Retired volumes remain.
    match store.kubernetes.volumes.borrow().len() == testbed.nodes.len() {
        true => Ok(()),
        false => Err(Invariant::HeldReplacement.broken("the outage has replaced a member")),
    }
}

/// Of five members, both must be replaced. Of three, one must be once the other has returned.
pub async fn two_sick(testbed: &Testbed) -> Result<(), Violation> {
    let mut nodes = testbed.nodes.clone();
    fastrand::shuffle(&mut nodes);
    let other = pick(&[Sickness::Frozen, Sickness::CutOff, Sickness::PoweredOff]);
    let mut sicknesses = [hang(), other];
    fastrand::shuffle(&mut sicknesses);
    let (first, second) = (&nodes[..1], &nodes[1..2]);
    let pods = [first, second].map(|node| testbed.pod_on(node));
    let both = async {
        if nodes.len() == 3 {
            sleep(UNREADY_WITHIN + seconds(2..20)).await;
            return Ok(());
        }
        let is_done = || pods.iter().all(|pod| testbed.has_replaced(pod));
        let within = REPLACED_WITHIN + JOINS_WITHIN;
        (testbed.require(Invariant::Replacement, "replaced both", within, is_done)).await
    };
    let rest = async {
        sleep(seconds(0..20)).await;
        testbed.inflict(sicknesses[1], second, or_fail(both)).await;
        let within = REPLACED_WITHIN + JOINS_WITHIN;
        testbed.require_replacement(&pods[0], within).await
    };
    testbed.inflict(sicknesses[0], first, or_fail(rest)).await;
    heal(testbed).await
}

/// The leader falls sick, and after `lead` the other disks hang for a while. That must leave the hour's only replacement
/// for a member that then dies.
pub async fn hiccup(
    testbed: &Testbed,
    sickness: Sickness,
    lead: Duration,
) -> Result<(), Violation> {
    let (leader, followers) = testbed.nodes.split_at(1);
    let outage = seconds(65..85);
    let others = async {
        sleep(lead).await;
        // The leader returns first, because a replacement that is due when the store commits again may count.
        let lasting = sleep(outage + seconds(5..10));
        testbed.inflict(hang(), followers, lasting).await;
    };
    let first = testbed.inflict(sickness, leader, sleep(lead + outage));
    tokio::join!(first, others);
    heal(testbed).await?;
    let dead = [pick(&testbed.nodes)];
    let pod = testbed.pod_on(&dead);
    let replaced = or_fail(testbed.require_replacement(&pod, REPLACED_WITHIN));
    testbed.inflict(Sickness::PoweredOff, &dead, replaced).await;
    Ok(())
}

/// One member stays sick, and the others pause now and then, each time for long enough to lose the quorum.
pub async fn brief_pauses(testbed: &Testbed) -> Result<(), Violation> {
    let mut nodes = testbed.nodes.clone();
    fastrand::shuffle(&mut nodes);
    let (sick, others) = nodes.split_at(1);
    let (pod, is_over) = (testbed.pod_on(sick), CancellationToken::new());
    let pauses = async {
        while (is_over.run_until_cancelled(sleep(seconds(20..45))).await).is_some() {
            let (node, lasting) = ([pick(others)], sleep(seconds(2..4)));
            testbed.inflict(Sickness::Frozen, &node, lasting).await;
        }
    };
    let replaced = async {
        or_fail(testbed.require_replacement(&pod, REPLACED_WITHIN)).await;
        is_over.cancel();
    };
    let sickness = pick(&[hang(), Sickness::PoweredOff]);
    tokio::join!(testbed.inflict(sickness, sick, replaced), pauses);
    heal(testbed).await
}

async fn heal(testbed: &Testbed) -> Result<(), Violation> {
    let store = testbed.store();
    let is_healthy = || {
        store.is_ready() && store.is_settled() && store.condition("Degraded")["status"] == "False"
    };
    store.expect("healed", HEALS_WITHIN, is_healthy).await
}
