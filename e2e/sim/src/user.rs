//! What the user does besides running the store: a takeover, a restore after a disaster, or a restore in place.
//! `recreation` has the recovery from the same manifest.

use std::time::Duration;

use clap::ValueEnum;
use futures::future::{FutureExt, OptionFuture};
use serde_json::{Value, json};
use sim_os::now;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::checks::history::Origin;
use crate::checks::{Invariant, Violation, waits};
use crate::faults::Faults;
use crate::kubernetes::Hardware;
use crate::kubernetes::api::resource::{BACKUPS, CLUSTERS, PVCS, RESTORES};
use crate::kubernetes::api::{Key, Object, text};
use crate::pick;
use crate::recreation::Accident;
use crate::run::history;
use crate::store::{Store, until};
use crate::timeline::{Milestone, reach, say};
use crate::workload::NAMESPACES;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plan {
    Nothing,
    /// A standby in the second site takes over these namespaces.
    Takeover(&'static [&'static str]),
    /// The first store is destroyed, and restored in the second site.
    Disaster,
    RestoreInPlace,
    /// The first store is lost, and its manifest is applied again.
    Recreate(Accident),
}

impl Plan {
    pub fn random() -> Plan {
        let (whole, split) = (Plan::Takeover(NAMESPACES), Plan::Takeover(&NAMESPACES[..1]));
        let recreate = Plan::Recreate(pick(Accident::value_variants()));
        let others = [
            Plan::Nothing,
            Plan::Nothing,
            Plan::Disaster,
            Plan::RestoreInPlace,
            recreate,
            recreate,
        ];
        pick(&[&[whole, whole, whole, split][..], &others].concat())
    }

    /// The namespaces that end up in the second site.
    pub fn moved(self) -> &'static [&'static str] {
        match self {
            Plan::Takeover(namespaces) => namespaces,
            Plan::Disaster => NAMESPACES,
            Plan::Nothing | Plan::RestoreInPlace | Plan::Recreate(_) => &[],
        }
    }

    pub fn spec(self, hardware: Hardware) -> Value {
        let mut backup = json!({"destination": destination(), "allowTakeover": matches!(self, Plan::Takeover(_))});
        backup["keep"] = json!({"count": pick(&[1, 2, 14])});
        // A scheduled backup would repair the damage of an accident.
        if !matches!(self, Plan::Recreate(_)) && fastrand::bool() {
            backup["schedule"] = json!("* * * * *");
        }
        if let Plan::Recreate(accident) = self {
            backup["whenRecreated"] = json!("Restore");
            // The destination of a store that allows takeover is immutable.
            backup["allowTakeover"] =
                json!(accident != Accident::DestinationEdited && fastrand::bool());
            backup["destination"]["encryptionKeys"] = json!({"name": "keys"});
        }
        let mut spec = json!({
            "replicas": pick(&[1, 3, 3, 5]),
            "replacement": {"after": pick(&["10s", "1m"]), "maxPerHour": 10},
            "backup": backup,
            // Clients follow a store across sites and recreations, which would each need a copy of the token.
            "defaultAccess": "Open",
        });
        if hardware.growth.is_some() {
            // The first budget is 25 KiB. Volumes grow when a fault fills them.
            spec["resources"] =
                json!({"requests": {"memory": "16Mi"}, "limits": {"memory": "16Mi"}});
            spec["autoscaling"] =
                json!({"maxMemory": "128Mi", "maxStorage": "40Gi", "scaleDownAfter": "1m"});
        }
        spec
    }
}

fn destination() -> Value {
    json!({"url": "s3://backups/stores"})
}

pub struct User<'a> {
    pub plan: Plan,
    pub faults: &'a Faults,
}

impl User<'_> {
    /// Returns once the plan is complete.
    pub async fn run(&self) -> Result<(), Violation> {
        let has_noticed = Notify::new();
        // Usually an incident makes the user act, but sometimes it is planned work.
        let incident = async {
            sleep(seconds(15..40)).await;
            let has_incident = self.plan != Plan::Nothing && fastrand::u8(..5) > 0;
            let notice = sleep(seconds(0..10)).map(|()| has_noticed.notify_one());
            let incident = has_incident.then(|| self.faults.incident());
            tokio::join!(OptionFuture::from(incident), notice);
            Ok(())
        };
        tokio::try_join!(self.follow_plan(has_noticed.notified()), incident).map(drop)
    }

    async fn follow_plan(&self, trouble: impl Future) -> Result<(), Violation> {
        let [first, second] = &self.faults.stores;
        let identity = first.object()["status"]["identity"].clone();
        let lineage =
            json!({"clusterId": identity["clusterId"], "incarnation": identity["incarnation"]});
        let from_bucket = json!({"bucket": {"destination": destination(), "lineage": lineage}});
        let new_store =
            json!({"name": second.name, "spec": self.plan.spec(self.faults.kubernetes.hardware)});
        let restore = |store: &Store, source, cluster| {
            let mut spec = json!({"source": source, "cluster": cluster});
            if self.plan == Plan::RestoreInPlace {
                spec["upto"]["time"] = first.object()["status"]["backup"]["recoverableTo"].clone();
            }
            store.create(RESTORES, "TaskStoreRestore", "restore", spec)
        };
        match self.plan {
            Plan::Nothing | Plan::Recreate(_) => Ok(()),
            Plan::Takeover(namespaces) => {
                let drain = pick(&["1s", "30s", "30s", "1h"]);
                let mut follow = json!({"destination": destination(), "clusterId": identity["clusterId"], "drain": drain});
                if namespaces != NAMESPACES {
                    follow["namespaces"] = json!(namespaces);
                }
                let key = restore(second, json!({"follow": follow}), new_store);
                trouble.await;
                let requested_at = now();
                self.promote(&key).await;
                self.complete(second, &key).await?;
                waits::check_failover(&history(), second.incarnation(), requested_at)
            }
            Plan::Disaster => {
                trouble.await;
                let dir = first.bucket_dir();
                self.destroy(first).await;
                let shipped = first.bucket().segments(&dir).await.pop();
                self.complete(second, &restore(second, from_bucket, new_store))
                    .await?;
                require_entry(second, shipped.map_or(0, |(index, _)| index))
            }
            Plan::RestoreInPlace => {
                trouble.await;
                say!("the user restores {} in place", first.name);
                let in_place = json!({"identity": lineage, "safetyBackup": fastrand::bool()});
                let cluster = json!({"name": first.name, "inPlace": in_place});
                self.complete(first, &restore(first, from_bucket, cluster))
                    .await
            }
        }
    }

    /// Starts with a switchover or a failover, and escalates whenever the user runs out of patience.
    async fn promote(&self, restore: &Key) {
        let steps = [
            ("Switchover", 2..15),
            ("Failover", 30..90),
            ("ForcedFailover", 0..1),
        ];
        for (how, patience) in steps.into_iter().skip(pick(&[0, 0, 1])) {
            say!("the user requests a {how}");
            let patch = json!({"spec": {"source": {"follow": {"promote": how}}}});
            let _ = self.faults.kubernetes.api().patch(restore, &patch);
            let has_ended = until(|| self.has_ended(restore));
            if fastrand::u8(..4) == 0 || timeout(seconds(patience), has_ended).await.is_ok() {
                return;
            }
        }
    }

    async fn destroy(&self, store: &Store) {
        say!("{} is destroyed", store.name);
        let api = store.kubernetes.api();
        api.remove(&store.key(CLUSTERS));
        for pvc in api.list(PVCS) {
            let _ = api.delete(&Key::of(PVCS, &pvc), &Value::Null);
        }
        // A suspended machine would otherwise bring its member back.
        self.faults.kill(&store.nodes());
        self.faults
            .power_cycle(&store.nodes(), sleep(seconds(1..2)))
            .await;
    }

    fn restore(&self, key: &Key) -> Object {
        self.faults.kubernetes.api().get(key).unwrap_or_default()
    }

    fn has_ended(&self, restore: &Key) -> bool {
        ["Completed", "Failed"].contains(&text(&self.restore(restore), "/status/phase"))
    }

    /// Records where the new incarnation came from, and waits for the end of the restore.
    async fn complete(&self, store: &Store, key: &Key) -> Result<(), Violation> {
        let is_restored = || {
            let status = &store.object()["status"];
            let [own, parent] = [&status["identity"], &status["restored"]["parent"]]
                .map(|it| it["incarnation"].as_u64());
            parent.is_some() && own > parent
        };
        until(|| is_restored() || self.has_ended(key)).await;
        if is_restored() {
            let is_lossless = store.object()["status"]["restored"]["lossless"] == true;
            record_origin(store, self.plan.moved(), is_lossless)?;
            reach(match self.plan {
                Plan::Takeover(namespaces) if namespaces != NAMESPACES => Milestone::Split,
                Plan::Takeover(_) if is_lossless => Milestone::LosslessTakeover,
                Plan::Takeover(_) => Milestone::LossyTakeover,
                Plan::RestoreInPlace => Milestone::RestoredInPlace,
                Plan::Disaster | Plan::Nothing | Plan::Recreate(_) => Milestone::Restored,
            });
        }
        until(|| self.has_ended(key)).await;
        let restore = self.restore(key);
        let status = &restore["status"];
        // The operator refuses to roll a serving store back further than the user has asked for.
        let is_refused = self.plan == Plan::RestoreInPlace
            && (text(status, "/message").contains("to accept that") || self.is_in_gap(&restore));
        match status["phase"] == "Completed" || is_refused {
            true => Ok(()),
            false => {
                Err(Invariant::Liveness
                    .broken(format!("the restore failed: {}", status["message"])))
            }
        }
    }

    /// `recoverableTo` can be a backup's time, which is rounded up. If the log after that backup is missing, the writes
    /// up to that time are unknown.
    fn is_in_gap(&self, restore: &Value) -> bool {
        let backups = self.faults.kubernetes.api().list(BACKUPS);
        let is_target = |it: &Object| it["status"]["takenAt"] == restore["spec"]["upto"]["time"];
        text(restore, "/status/message").contains("does not reach the next")
            && backups.iter().any(is_target)
    }
}

/// Fails unless the store was restored with this entry of its source.
pub fn require_entry(store: &Store, index: u64) -> Result<(), Violation> {
    let restored = store.object()["status"]["restored"]["logId"]["index"].as_u64();
    match restored >= Some(index) {
        true => Ok(()),
        false => Err(Invariant::Recovery.broken(format!(
            "entry {index} was shipped, but the restore ended at {restored:?}"
        ))),
    }
}

pub fn record_origin(
    store: &Store,
    taken_over: &'static [&'static str],
    is_lossless: bool,
) -> Result<(), Violation> {
    let status = &store.object()["status"];
    let number = |pointer| status.pointer(pointer).and_then(Value::as_u64).unwrap_or(0);
    let (parent, index) = (
        number("/restored/parent/incarnation") as u16,
        number("/restored/logId/index"),
    );
    let (entry, hash) = (
        history().entry(parent, index),
        text(status, "/restored/stateHash"),
    );
    let Some(entry) = entry.filter(|entry| format!("{:032x}", entry.hash) == hash) else {
        let detail = format!("the restored state {hash} is not that of entry {index}: {entry:x?}");
        return Err(Invariant::Agreement.broken(detail));
    };
    let origin = Origin {
        parent,
        revision: entry.revision,
        taken_over,
        is_lossless,
    };
    history()
        .origins
        .insert(number("/identity/incarnation") as u16, origin);
    Ok(())
}

pub fn seconds(range: std::ops::Range<u64>) -> Duration {
    Duration::from_millis(fastrand::u64(range.start * 1_000..range.end * 1_000))
}
