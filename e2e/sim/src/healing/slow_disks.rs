//! Disks that are slow, or that stall only briefly.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use crds::names;
use sim_os::now;
use tokio::time::{sleep, timeout};

use super::or_fail;
use crate::checks::{Invariant, Violation};
use crate::disk::{Hang, Speed};
use crate::kubernetes::Node;
use crate::pick;
use crate::run::history;
use crate::scenario::RECOVERY_TIMEOUT;
use crate::steady_load::CREATES_PER_SECOND;
use crate::store::until;
use crate::testbed::{PAUSE_MAX, Sickness, Testbed};
use crate::timeline::say;
use crate::user::seconds;

/// Such a leader may wait for ten seconds, and then needs an election.
const REPEATED_PAUSE_MAX: Duration = Duration::from_secs(11);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The disk of each leader in turn hangs, soon after the previous one has returned or followers have had a slow sync.
pub async fn stalls_in_turn(testbed: &Testbed) -> Result<(), Violation> {
    // Claims then read their payloads from disk.
    testbed.fill(1).await;
    let mut stalled = BTreeSet::new();
    for round in 0..5 {
        let (leader, mut followers) = roles(testbed);
        if round == 0 || fastrand::bool() {
            fastrand::shuffle(&mut followers);
            let (hit, sickness) = (&followers[..pick(&[1, 2])], Sickness::Disk(Hang::Writes));
            testbed.inflict(sickness, hit, sleep(seconds(3..4))).await;
            sleep(seconds(3..20)).await;
        }
        let limit = match stalled.insert(leader[0].name.clone()) {
            true => PAUSE_MAX,
            false => REPEATED_PAUSE_MAX,
        };
        let hang = Sickness::Disk(pick(&[Hang::Writes, Hang::Reads, Hang::All]));
        let handover = async {
            tokio::select! {
                problem = testbed.serve(&followers[..1], limit) => Err(Invariant::Handover.broken(problem)),
                handed_over = hand_over(testbed, &leader, limit) => handed_over,
            }
        };
        testbed.inflict(hang, &leader, or_fail(handover)).await;
        sleep(seconds(3..15)).await;
    }
    Ok(())
}

/// The node of the last elected leader, and the others.
fn roles(testbed: &Testbed) -> (Vec<Rc<Node>>, Vec<Rc<Node>>) {
    let leader = history().leaders.values().next_back().copied();
    let leader = leader.map(|id| names::pod(testbed.store().name, id));
    let nodes = testbed.nodes.iter().cloned();
    nodes.partition(|node| Some(testbed.pod_on(std::slice::from_ref(node))) == leader)
}

/// The limit counts from the first call that hangs.
async fn hand_over(
    testbed: &Testbed,
    leader: &[Rc<Node>],
    limit: Duration,
) -> Result<(), Violation> {
    let volume = testbed.of_pod(leader, |pod| Some(pod.volume.clone()));
    volume.state().has_failed = false;
    let mut since = now();
    while Rc::ptr_eq(&roles(testbed).0[0], &leader[0]) {
        if !volume.state().has_failed {
            since = now();
        } else if now() > since + limit {
            let detail = format!("{} still leads after {limit:?}", testbed.pod_on(leader));
            return Err(Invariant::Handover.broken(detail));
        }
        sleep(POLL_INTERVAL).await;
    }
    say!("handed over after {:?}", now() - since);
    sleep(seconds(1..5)).await;
    Ok(())
}

/// A replacement gets a disk that is only a few times as fast as the writes, so its replay of the log takes long syncs.
pub async fn new_member(testbed: &Testbed) -> Result<(), Violation> {
    let (store, payload_bytes) = (testbed.store(), 1 << 10);
    testbed.fill(1).await;
    testbed.producer.payload_bytes.set(payload_bytes);
    let disk = Speed {
        sync_ms_max: 3,
        bytes_per_second: Some(pick(&[4, 5]) * CREATES_PER_SECOND * payload_bytes),
    };
    say!("new volumes have {disk:?}");
    store.kubernetes.new_disks.set(disk);
    let lost = &testbed.nodes[1..2];
    let pod = testbed.pod_on(lost);
    let has_learner = || testbed.has_member(|it| it["role"] == "Learner");
    let joined = async {
        let what = "added a learner";
        store.expect(what, RECOVERY_TIMEOUT, has_learner).await?;
        // On this disk, each checkpoint stalls the log for seconds. A stalled learner is kept, but not promoted.
        let _ = timeout(Duration::from_mins(4), until(|| !has_learner())).await;
        testbed.producer.is_paused.set(true);
        let what = "finished with its learner";
        (store.expect(what, RECOVERY_TIMEOUT, || !has_learner())).await?;
        let (what, within) = ("promoted its learner", Duration::from_secs(10));
        let is_done = || testbed.has_replaced(&pod);
        (testbed.require(Invariant::NewMember, what, within, is_done)).await
    };
    (testbed.inflict(Sickness::PoweredOff, lost, or_fail(joined))).await;
    Ok(())
}

/// A follower keeps pace, but each of its syncs takes over a second.
pub async fn follower(testbed: &Testbed) -> Result<(), Violation> {
    let delay = Duration::from_millis(fastrand::u64(1_200..1_500));
    say!("the syncs of {} take {delay:?}", testbed.nodes[1].name);
    testbed.change_disks(&testbed.nodes[1..2], |disk| disk.delay = delay);
    let is_throttling = || testbed.has_member(|it| it["catchUp"]["state"] == "Throttling");
    let problem = async {
        tokio::select! {
            problem = testbed.serve(&testbed.nodes[2..3], Duration::from_secs(1)) => problem,
            () = until(is_throttling) => "the leader throttles".into(),
        }
    };
    match timeout(Duration::from_mins(4), problem).await {
        Ok(problem) => Err(Invariant::Throttle.broken(problem)),
        Err(_) => Ok(()),
    }
}
