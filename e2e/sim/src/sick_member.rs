//! A run with a fault that never heals. The store must make progress while the fault and the load last.

use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::checks::{Invariant, Violation};
use crate::disk::{Hang, Speed};
use crate::kubernetes::api::resource::BUDGETS;
use crate::kubernetes::api::text;
use crate::kubernetes::{Node, Pod};
use crate::pick;
use crate::run::history;
use crate::store::until;
use crate::testbed::{PAUSE_MAX, Sickness, Testbed};
use crate::timeline::say;
use crate::user::seconds;

/// Includes an election on slow disks.
const SLOW_PAUSE_MAX: Duration = Duration::from_secs(40);
/// Shorter than `replacement.after`.
const NAMED_WITHIN: Duration = Duration::from_secs(45);
const REPLACED_WITHIN: Duration = Duration::from_secs(100);

#[derive(Debug, Clone, Copy)]
enum Case {
    Leader(Sickness),
    Follower(Sickness),
    SlowSyncs,
    SlowReads,
    /// The members of a store that allows takeover turn unready.
    NoQuorum,
}

const CASES: [Case; 11] = [
    Case::Leader(Sickness::Disk(Hang::Writes)),
    Case::Leader(Sickness::Disk(Hang::Reads)),
    Case::SlowSyncs,
    Case::Follower(Sickness::Disk(Hang::All)),
    Case::Leader(Sickness::Disk(Hang::Spills)),
    Case::Leader(Sickness::Frozen),
    Case::Leader(Sickness::CutOff),
    Case::NoQuorum,
    Case::SlowReads,
    Case::Leader(Sickness::Disk(Hang::All)),
    Case::Follower(Sickness::CutOff),
];

/// Consecutive numbers go through all cases.
pub async fn run(number: u64) -> Result<(), Violation> {
    let case = CASES[number as usize % CASES.len()];
    let disk = Speed {
        sync_ms_max: pick(&[3, 60]),
        bytes_per_second: None,
    };
    let changes = json!({
        "replicas": pick(&[3, 3, 5]),
        "backup": {"allowTakeover": matches!(case, Case::NoQuorum) || fastrand::u8(..4) == 0},
    });
    say!("{case:?}, {disk:?}, {changes}");
    let run = Testbed::start(disk, changes).await?;
    run.producer.fill(1).await;
    tokio::select! {
        () = run.producer.run() => {}
        checked = run.check(case) => checked?,
    }
    say!("the longest call took {:?}", run.longest_call.get());
    Ok(())
}

impl Testbed {
    async fn check(&self, case: Case) -> Result<(), Violation> {
        sleep(seconds(5..15)).await;
        say!("{case:?} begins");
        match case {
            Case::Leader(sickness) => self.one_is_sick(&self.nodes[..1], sickness).await,
            Case::Follower(sickness) => self.one_is_sick(&self.nodes[1..2], sickness).await,
            Case::SlowSyncs => {
                let delay = Duration::from_millis(fastrand::u64(300..1_500));
                say!("syncs take {delay:?}");
                self.change_disks(&self.nodes, |disk| disk.delay = delay);
                sleep(seconds(0..5)).await;
                self.faults.kill(&self.nodes[..1]);
                self.all_are_slow(2).await
            }
            Case::SlowReads => {
                let delay = Duration::from_millis(fastrand::u64(2_200..3_000));
                self.change_disks(&self.nodes, |disk| disk.read_delay = delay);
                // Each member hands over at its first stall.
                self.all_are_slow(self.nodes.len()).await
            }
            Case::NoQuorum => self.no_quorum().await,
        }
    }

    async fn one_is_sick(&self, sick: &[Rc<Node>], sickness: Sickness) -> Result<(), Violation> {
        // A member with a hung disk stays in the Service, so it must keep forwarding.
        let forwarding = async {
            if matches!(sickness, Sickness::Disk(_))
                && let Ok(problem) = timeout(NAMED_WITHIN, self.serve(sick, PAUSE_MAX)).await
            {
                return problem;
            }
            pending().await
        };
        tokio::select! {
            biased;
            () = self.inflict(sickness, sick, pending::<()>()) => unreachable!("the fault never ends"),
            problem = forwarding => Err(Invariant::Failover.broken(problem)),
            problem = self.serve(&self.nodes[2..3], PAUSE_MAX) => Err(Invariant::Failover.broken(problem)),
            replaced = self.is_replaced(sick, sickness) => replaced,
        }
    }

    async fn is_replaced(&self, sick: &[Rc<Node>], sickness: Sickness) -> Result<(), Violation> {
        let (store, pod) = (self.store(), self.pod_on(sick));
        let is_named = || {
            let degraded = store.condition("Degraded");
            let blames_disk = degraded["reason"] == "DiskStalled";
            text(&degraded, "/message").contains(&pod)
                && blames_disk == matches!(sickness, Sickness::Disk(_))
        };
        let is_replaced = || self.has_replaced(&pod);
        let waited = async {
            store
                .expect("named the member", NAMED_WITHIN, is_named)
                .await?;
            store
                .expect("replaced it", REPLACED_WITHIN, is_replaced)
                .await
        };
        waited
            .await
            .map_err(|it| Invariant::Replacement.broken(it.detail))?;
        self.producer.check().await
    }

    async fn all_are_slow(&self, elections_max: usize) -> Result<(), Violation> {
        let before = history().leaders.len();
        let is_changing = || !self.store().object()["status"]["operation"].is_null();
        let problem = tokio::select! {
            problem = self.serve(&self.nodes[2..3], SLOW_PAUSE_MAX) => problem,
            () = until(is_changing) => "a member is being replaced".into(),
            () = until(|| history().leaders.len() > before + elections_max) => "leadership circles".into(),
            () = sleep(Duration::from_secs(130)) => return self.producer.check().await,
        };
        Err(Invariant::SlowDisks.broken(problem))
    }

    /// A drain may evict unready pods whatever the budget's count, if its policy says so.
    async fn no_quorum(&self) -> Result<(), Violation> {
        let outage = |node| self.faults.isolate(node, sleep(NAMED_WITHIN));
        crate::lock(
            &self.faults.kubernetes.sites[self.store().name]
                .bucket
                .health,
        )
        .outages += 1;
        futures::future::join_all(self.nodes.chunks(1).map(outage)).await;
        let unready = |pod: &Pod| (!pod.container.as_ref()?.is_ready()).then_some(());
        let unready = self.faults.of_pods(&self.nodes, unready).len();
        let budgets = self.faults.kubernetes.api().list(BUDGETS);
        match text(&budgets[0], "/spec/unhealthyPodEvictionPolicy") {
            "AlwaysAllow" if unready > 0 => Err(Invariant::DisruptionBudget
                .broken(format!("{unready} running voters may be evicted"))),
            _ => Ok(()),
        }
    }
}
