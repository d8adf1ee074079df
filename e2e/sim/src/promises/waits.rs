//! The operator waits as long as the manual says, and not much longer. One store goes through a failover, brief and
//! lasting losses of members, and a quorum loss.

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value, json};
use sim_os::{Process, now};
use taskstore_api::Records;
use tokio::time::{sleep, timeout};

use super::recover;
use crate::checks::{Invariant, Violation};
use crate::disk::Hang;
use crate::faults::Faults;
use crate::kubernetes::Node;
use crate::kubernetes::api::resource::CLUSTERS;
use crate::kubernetes::api::{items, text};
use crate::scenario::RECOVERY_TIMEOUT;
use crate::store::{Store, until};
use crate::timeline::say;
use crate::workload::NAMESPACES;

/// How long the operator may take to notice a change and act on it, even if it restarts.
const REACTION_MAX: Duration = Duration::from_secs(25);
const STALLED_FOR: Duration = Duration::from_secs(30);
const STALLED_REPLACED_AFTER: Duration = Duration::from_mins(1);
const RECOVERY_OFFERED_AFTER: Duration = Duration::from_secs(30);

struct Run {
    faults: Faults,
    /// `replacement.after`. It is shorter than the wait for a stalled disk.
    after: Duration,
}

pub async fn run() -> Result<(), Violation> {
    let after = Duration::from_secs(fastrand::u64(30..45));
    let replacement = json!({"after": format!("{}s", after.as_secs()), "maxPerHour": 2});
    say!("{replacement}");
    let (faults, client) = super::start(3, replacement).await?;
    let (run, records) = (Run { faults, after }, Records::new(client, NAMESPACES[0]));
    let write = async {
        loop {
            sleep(Duration::from_secs(1)).await;
            let _ = records.put("key", &0).await;
        }
    };
    let check = async {
        run.fail_over().await?;
        run.lose_node().await?;
        run.stall_disk().await?;
        run.exceed_limit().await?;
        run.lose_quorum().await
    };
    tokio::select! {
        checked = check => checked,
        never = write => never,
    }
}

fn is_replacing(store: &Value) -> bool {
    store["status"]["operation"]["kind"] == "Replace"
}

fn has_condition(store: &Value, is_wanted: impl Fn(&Value) -> bool) -> bool {
    items(&store["status"]["conditions"]).iter().any(is_wanted)
}

fn has_stalled_disk(store: &Value) -> bool {
    let mut members = items(&store["status"]["members"]).iter();
    members.any(|it| it["diskStalled"] == true)
}

impl Run {
    fn store(&self) -> &Store {
        &self.faults.stores[0]
    }

    fn follower(&self) -> [Rc<Node>; 1] {
        [self.store().nodes().swap_remove(fastrand::usize(1..3))]
    }

    async fn fail_over(&self) -> Result<(), Violation> {
        say!("the leader is killed");
        self.faults.kill(&self.store().nodes()[..1]);
        let is_unready = |store: &Value| {
            has_condition(store, |it| it["type"] == "Ready" && it["status"] != "True")
        };
        let during = recover(self.store());
        self.never(Invariant::GracePeriod, "not Ready", is_unready, during)
            .await
    }

    /// The first outage is too short, and must not count towards the second.
    async fn lose_node(&self) -> Result<(), Violation> {
        let (node, invariant) = (self.follower(), Invariant::ReplacementWait);
        let briefly = async {
            self.while_off(&node, sleep(self.after / 2)).await;
            recover(self.store()).await
        };
        self.never(invariant, "replacing", is_replacing, briefly)
            .await?;
        let restart_operator = async {
            sleep(self.after.mul_f64(fastrand::f64() / 2.0)).await;
            let operator = self.store().kubernetes.sites[self.store().name]
                .operator
                .get();
            operator.into_iter().for_each(Process::kill);
        };
        let replaced = async { tokio::join!(self.is_replaced(self.after), restart_operator).0 };
        self.while_off(&node, replaced).await?;
        recover(self.store()).await
    }

    /// The first hang is too short.
    async fn stall_disk(&self) -> Result<(), Violation> {
        let volumes = (self.faults).of_pods(&self.follower(), |pod| Some(pod.volume.clone()));
        let set = |hang| {
            say!("a follower's disk has the hang {hang:?}");
            volumes.iter().for_each(|it| it.state().hang = hang);
        };
        let briefly = async {
            set(Some(Hang::Writes));
            sleep(Duration::from_secs(8)).await;
            set(None);
            // The watchdog last saw the call a moment before it returned.
            let due = STALLED_FOR - Duration::from_secs(1)..STALLED_FOR + REACTION_MAX;
            let is_well = |store: &Value| !has_stalled_disk(store);
            self.first(
                Invariant::GracePeriod,
                "without a stalled disk",
                is_well,
                due,
            )
            .await?;
            recover(self.store()).await
        };
        self.never(
            Invariant::ReplacementWait,
            "replacing",
            is_replacing,
            briefly,
        )
        .await?;
        set(Some(Hang::Writes));
        self.is_replaced(STALLED_REPLACED_AFTER).await?;
        set(None);
        recover(self.store()).await
    }

    async fn exceed_limit(&self) -> Result<(), Violation> {
        let invariant = Invariant::ReplacementLimit;
        let is_limited =
            |store: &Value| has_condition(store, |it| text(it, "/message").contains("maxPerHour"));
        let due = self.after..self.after + REACTION_MAX;
        let limited = async {
            let is_due = |store: &Value| is_limited(store) || is_replacing(store);
            self.first(invariant, "at its limit", is_due, due).await?;
            sleep(REACTION_MAX).await;
            Ok(())
        };
        let limited = self.never(invariant, "replacing", is_replacing, limited);
        self.while_off(&self.follower(), limited).await?;
        recover(self.store()).await
    }

    async fn lose_quorum(&self) -> Result<(), Violation> {
        let (invariant, mut nodes) = (Invariant::RecoveryOffer, self.store().nodes());
        fastrand::shuffle(&mut nodes);
        let is_offered = |store: &Value| store["status"]["recovery"]["nonce"].is_string();
        let is_forced = |store: &Value| store["status"]["operation"]["kind"] == "Recover";
        let outage = async {
            let due = RECOVERY_OFFERED_AFTER..RECOVERY_OFFERED_AFTER + REACTION_MAX;
            self.first(invariant, "offering a recovery", is_offered, due)
                .await?;
            sleep(REACTION_MAX).await;
            Ok(())
        };
        let outage = self.never(invariant, "forcing a recovery", is_forced, outage);
        self.while_off(&nodes[..2], outage).await?;
        recover(self.store()).await?;
        match is_offered(&self.store().object()) {
            true => Err(invariant.broken("the nonce outlasts the quorum loss")),
            false => Ok(()),
        }
    }

    /// Call it when a member is lost. Returns once that member no longer votes.
    async fn is_replaced(&self, after: Duration) -> Result<(), Violation> {
        let due = after..after + REACTION_MAX;
        self.first(Invariant::ReplacementWait, "replacing", is_replacing, due)
            .await?;
        let old = self.store().object()["status"]["operation"]["replaces"].as_u64();
        let is_removed = || {
            let history = crate::run::history();
            let mut voters = history.voters.values().flat_map(|(_, sets)| sets).flatten();
            voters.all(|it| Some(*it) != old)
        };
        (self.store())
            .expect("replaced the member", RECOVERY_TIMEOUT, is_removed)
            .await
    }

    async fn while_off<T>(&self, nodes: &[Rc<Node>], during: impl Future<Output = T>) -> T {
        say!(
            "{:?} are off",
            Vec::from_iter(nodes.iter().map(|it| &it.name))
        );
        let mut result = None;
        let off_for = async { result = Some(during.await) };
        self.faults.power_cycle(nodes, off_for).await;
        result.expect("the outage is over")
    }

    /// Fails unless the store is first in this state within `due` from now.
    async fn first(
        &self,
        invariant: Invariant,
        state: &str,
        is_in_state: impl Fn(&Value) -> bool,
        due: Range<Duration>,
    ) -> Result<(), Violation> {
        let began = now();
        let waited = timeout(due.end, until(|| is_in_state(&self.store().object()))).await;
        let (took, not) = (now() - began, if waited.is_ok() { "" } else { "not " });
        let seen = format!("the store is {not}{state} after {took:.1?}");
        say!("{seen}");
        match waited.is_ok() && took >= due.start {
            true => Ok(()),
            false => Err(invariant.broken(format!("{seen}, which is due within {due:?}"))),
        }
    }

    /// Fails if any status that the operator writes meanwhile has this state.
    async fn never(
        &self,
        invariant: Invariant,
        state: &str,
        is_in_state: impl Fn(&Value) -> bool,
        during: impl Future<Output = Result<(), Violation>>,
    ) -> Result<(), Violation> {
        let api = self.store().kubernetes.api();
        let (version, began) = (api.version(), now());
        let result = during.await;
        let events = api.events.borrow();
        let mut stores = events[version..]
            .iter()
            .filter(|it| it.key.resource == CLUSTERS);
        match stores.any(|it| is_in_state(&it.object)) {
            true => Err(invariant.broken(format!("the store was {state} after {began:.3?}"))),
            false => result,
        }
    }
}
