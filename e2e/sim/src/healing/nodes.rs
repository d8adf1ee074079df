//! Nodes are drained, or a zone is lost.

use std::collections::BTreeSet;
use std::time::Duration;

use sim_os::net::LinkFault;
use tokio::time::{sleep, timeout};

use super::{JOINS_WITHIN, REPLACED_AFTER, REPLACED_WITHIN, hang, or_fail};
use crate::checks::status::{NAMED_WITHIN, can_commit};
use crate::checks::{Invariant, Violation};
use crate::kubernetes::Pod;
use crate::kubernetes::api::text;
use crate::pick;
use crate::testbed::{Sickness, Testbed};
use crate::user::seconds;

/// A snapshot then takes about twenty seconds.
const LINK_BYTES_PER_SECOND: u64 = 100 << 10;

/// The disk of a follower hangs, and then another member's node is drained. The drain must wait for the replacement.
pub async fn drain_beside_hung_disk(testbed: &Testbed) -> Result<(), Violation> {
    let (store, sick) = (testbed.store(), &testbed.nodes[1..2]);
    let (pod, drained) = (testbed.pod_on(sick), &testbed.nodes[pick(&[0, 2])]);
    let drain = async {
        sleep(NAMED_WITHIN).await;
        let drain = timeout(REPLACED_WITHIN, store.kubernetes.drain(drained));
        let is_named = || text(&store.condition("Degraded"), "/message").contains(&pod);
        let was_named = is_named();
        let is_drained = drain.await.is_ok();
        if !can_commit(&store.kubernetes, &store.object()) {
            let detail = format!("the drain leaves no quorum, because the disk of {pod} hangs");
            return Err(Invariant::DisruptionBudget.broken(detail));
        }
        if !was_named {
            return Err(Invariant::HungDisk.broken(format!("Degraded did not name {pod}")));
        }
        let what = "allowed the drain";
        (testbed.require(Invariant::Replacement, what, Duration::ZERO, || is_drained)).await
    };
    testbed.inflict(hang(), sick, or_fail(drain)).await;
    Ok(())
}

/// The same, but the follower has missed more than the log holds, and is receiving a snapshot.
pub async fn hang_in_snapshot(testbed: &Testbed) -> Result<(), Violation> {
    let node = &testbed.nodes[1..2];
    (testbed.inflict(Sickness::PoweredOff, node, testbed.fill(2))).await;
    let _link = LinkFault::Throughput(vec![node[0].machine], LINK_BYTES_PER_SECOND).inject();
    let is_receiving = || testbed.has_member(|it| it["catchUp"]["round"] == 1);
    (testbed
        .store()
        .expect("sent a snapshot", JOINS_WITHIN, is_receiving))
    .await?;
    sleep(seconds(0..5)).await;
    drain_beside_hung_disk(testbed).await
}

/// Each member's node is drained in turn and stays cordoned. The volumes cannot follow their pods.
pub async fn drain_in_turn(testbed: &Testbed) -> Result<(), Violation> {
    let (store, mut nodes) = (testbed.store(), testbed.nodes.clone());
    fastrand::shuffle(&mut nodes);
    let pods = Vec::from_iter(nodes.chunks(1).map(|node| testbed.pod_on(node)));
    let drains = async {
        for node in &nodes {
            store.kubernetes.drain(node).await;
        }
        std::future::pending().await
    };
    let replacements = async {
        for pod in &pods {
            let (what, is_done) = (format!("replaced {pod}"), || testbed.has_replaced(pod));
            // The drain also retries its eviction, and the pod has to stop.
            (testbed.require(Invariant::Drains, &what, 2 * JOINS_WITHIN, is_done)).await?;
        }
        Ok(())
    };
    tokio::select! {
        () = drains => unreachable!("it waits for the replacements"),
        replaced = replacements => replaced,
    }
}

/// A zone is off until its member has been replaced in another one.
pub async fn zone_outage(testbed: &Testbed) -> Result<(), Violation> {
    let (store, lost) = (testbed.store(), [pick(&testbed.nodes)]);
    let mut zone = store.kubernetes.nodes.clone();
    zone.retain(|node| node.zone == lost[0].zone);
    let pod = testbed.pod_on(&lost);
    let outage = async {
        or_fail(testbed.require_replacement(&pod, REPLACED_WITHIN)).await;
        sleep(seconds(0..30)).await;
    };
    testbed.inflict(Sickness::PoweredOff, &zone, outage).await;
    let is_spread = || {
        let voters = testbed.voters();
        let zone = |pod: &Pod| (voters.contains(&pod.key.name)).then(|| pod.node.zone.clone());
        let zones = testbed.faults.of_pods(&store.kubernetes.nodes, zone);
        BTreeSet::from_iter(zones).len() == voters.len() && store.is_settled()
    };
    let (what, within) = ("moved a member back", REPLACED_AFTER + 2 * JOINS_WITHIN);
    (testbed.require(Invariant::Zones, what, within, is_spread)).await
}
