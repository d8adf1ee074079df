//! Runs in which a second fault, an idle store or a fault that has just ended must not block healing. `checks::status`
//! checks what status says meanwhile.

mod nodes;
mod outages;
mod slow_disks;

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use crate::checks::status::NAMED_WITHIN;
use crate::checks::{Invariant, Violation};
use crate::disk::{Hang, Speed};
use crate::kubernetes::api::items;
use crate::pick;
use crate::testbed::{Sickness, Testbed};
use crate::timeline::say;
use crate::user::seconds;

/// `spec.replacement.after`, unless the case sets it.
const REPLACED_AFTER: Duration = Duration::from_mins(1);
/// For a new member of a small store to start and be promoted.
const JOINS_WITHIN: Duration = Duration::from_secs(30);
const REPLACED_WITHIN: Duration = NAMED_WITHIN
    .saturating_add(REPLACED_AFTER)
    .saturating_add(JOINS_WITHIN);
/// Small writes keep a run cheap.
const PAYLOAD_BYTES: u64 = 512;

#[derive(Debug, Clone, Copy)]
enum Case {
    HungQuorum(Load),
    /// A hung disk, and any other fault of a second member.
    TwoSick(Load),
    StorageHiccup,
    /// A member's replacement becomes due after the other disks hang, but before that is known.
    HiccupBeforeReplacement,
    BriefPauses,
    StallsInTurn,
    SlowNewMember,
    SlowFollower,
    HangWhileIdle,
    HangInSnapshot,
    NodePoolUpgrade,
    ZoneOutage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Load {
    Steady,
    Idle,
}

const CASES: [Case; 14] = [
    Case::HungQuorum(Load::Steady),
    Case::StallsInTurn,
    Case::HangWhileIdle,
    Case::HangInSnapshot,
    Case::StorageHiccup,
    Case::SlowNewMember,
    Case::ZoneOutage,
    Case::NodePoolUpgrade,
    Case::SlowFollower,
    Case::BriefPauses,
    Case::HungQuorum(Load::Idle),
    Case::TwoSick(Load::Steady),
    Case::TwoSick(Load::Idle),
    Case::HiccupBeforeReplacement,
];

/// Consecutive numbers go through all cases.
pub async fn run(number: u64) -> Result<(), Violation> {
    let case = CASES[number as usize % CASES.len()];
    let disk = Speed {
        sync_ms_max: pick(&[3, 60]),
        bytes_per_second: None,
    };
    let changes = case.spec();
    say!("{case:?}, {disk:?}, {changes}");
    let testbed = Testbed::start(disk, changes).await?;
    testbed.producer.payload_bytes.set(PAYLOAD_BYTES);
    tokio::select! {
        () = testbed.producer.run() => {}
        checked = case.run(&testbed) => checked?,
    }
    testbed.producer.check().await
}

impl Case {
    fn spec(self) -> Value {
        let mut spec = json!({"backup": {"schedule": null}, "replacement": {"maxPerHour": 1}});
        match self {
            Case::HungQuorum(_) => spec["replicas"] = json!(pick(&[3, 3, 5])),
            Case::TwoSick(_) => {
                spec["replicas"] = json!(pick(&[3, 3, 3, 5]));
                spec["replacement"]["maxPerHour"] = json!(2);
            }
            Case::StallsInTurn => spec["replacement"]["after"] = json!("1h"),
            Case::SlowNewMember => spec["replacement"]["after"] = json!("10s"),
            Case::NodePoolUpgrade => {
                spec["replacement"]["after"] = json!("1h");
                spec["replacement"]["onDrain"] = json!("Replace");
            }
            Case::ZoneOutage => spec["scheduling"] = json!({"spread": "Required"}),
            _ => {}
        }
        spec
    }

    async fn run(self, testbed: &Testbed) -> Result<(), Violation> {
        sleep(seconds(2..5)).await;
        if let Case::HungQuorum(Load::Idle) | Case::TwoSick(Load::Idle) | Case::HangWhileIdle = self
        {
            say!("the store becomes idle");
            testbed.producer.is_paused.set(true);
            sleep(seconds(5..25)).await;
        }
        match self {
            Case::HungQuorum(_) => outages::hung_quorum(testbed).await,
            Case::TwoSick(_) => outages::two_sick(testbed).await,
            Case::StorageHiccup => outages::hiccup(testbed, hang(), seconds(5..15)).await,
            Case::HiccupBeforeReplacement => {
                outages::hiccup(testbed, Sickness::Frozen, seconds(40..58)).await
            }
            Case::BriefPauses => outages::brief_pauses(testbed).await,
            Case::StallsInTurn => slow_disks::stalls_in_turn(testbed).await,
            Case::SlowNewMember => slow_disks::new_member(testbed).await,
            Case::SlowFollower => slow_disks::follower(testbed).await,
            Case::HangWhileIdle => nodes::drain_beside_hung_disk(testbed).await,
            Case::HangInSnapshot => nodes::hang_in_snapshot(testbed).await,
            Case::NodePoolUpgrade => nodes::drain_in_turn(testbed).await,
            Case::ZoneOutage => nodes::zone_outage(testbed).await,
        }
    }
}

impl Testbed {
    /// Violates the invariant unless `is_done` holds in time.
    async fn require(
        &self,
        invariant: Invariant,
        what: &str,
        within: Duration,
        is_done: impl FnMut() -> bool,
    ) -> Result<(), Violation> {
        let waited = self.store().expect(what, within, is_done).await;
        waited.map_err(|it| invariant.broken(it.detail))
    }

    async fn require_replacement(&self, pod: &str, within: Duration) -> Result<(), Violation> {
        let (what, is_done) = (format!("replaced {pod}"), || self.has_replaced(pod));
        (self.require(Invariant::Replacement, &what, within, is_done)).await
    }

    /// Whether an entry of `status.members` matches.
    fn has_member(&self, matches: impl Fn(&Value) -> bool) -> bool {
        let object = self.store().object();
        items(&object["status"]["members"]).iter().any(matches)
    }

    /// Quickly creates a backlog that is this many times as large as the log.
    async fn fill(&self, logs: u64) {
        let payload_bytes = &self.producer.payload_bytes;
        let before = payload_bytes.replace(crate::steady_load::PAYLOAD_BYTES);
        self.producer.fill(logs).await;
        payload_bytes.set(before);
    }
}

fn hang() -> Sickness {
    Sickness::Disk(pick(&[Hang::Writes, Hang::All]))
}

/// Ends the run at a violation, for checks that run while a fault lasts.
async fn or_fail(check: impl Future<Output = Result<(), Violation>>) {
    (check.await).unwrap_or_else(|violation| crate::run::fail(violation))
}
