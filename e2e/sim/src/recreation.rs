//! The user of `whenRecreated: Restore`, who loses the store, has an accident, and applies the same manifest again. The
//! new store must have the newest data in the bucket, or be stalled for a cause.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::Duration;

use clap::ValueEnum;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::bucket::inventory;
use crate::bucket::keys::{self, KEY_FILE};
use crate::checks::{Invariant, Violation, waits};
use crate::faults::Faults;
use crate::kubernetes::LocalVolume;
use crate::kubernetes::api::resource::{CLUSTERS, PODS, PVCS};
use crate::kubernetes::api::{Key, Object, is_deleting, text};
use crate::pick;
use crate::run::history;
use crate::scenario::RECOVERY_TIMEOUT;
use crate::store::{Store, until};
use crate::timeline::{Milestone, reach, say};
use crate::user::{record_origin, require_entry, seconds};
use crate::workload::NAMESPACES;

const REPAIR_TIMEOUT: Duration = Duration::from_mins(5);
/// A flaky bucket applies a write this late. A recovery would take that for a live store.
const LATE_WRITES: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Accident {
    Nothing,
    KeyReplaced,
    BackupsExpired,
    EndOfLogLost,
    /// A backup tool restores some kinds of object, with blank volumes.
    ObjectsRestored,
    /// After a second loss, the PVCs of the first store are there again.
    OldVolumesReturn,
    /// The same with all its objects, as when a hibernated site wakes.
    OldSiteWakes,
    /// The destination is changed by hand, and the manifest keeps the old one.
    DestinationEdited,
    /// After a recovery, the user lists the new store in `ignorePredecessors` instead of the old one.
    WrongPredecessorListed,
    /// Recovered stores are lost as soon as they are Ready.
    LostAgainAtOnce,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum End {
    Serving,
    Stalled,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loss {
    NamespaceDeleted,
    PowerLoss,
}

/// A lost store, as it was just before.
struct Lost {
    cluster_id: String,
    /// Its directory in the bucket.
    dir: String,
    objects: BTreeMap<Key, Object>,
    volumes: BTreeMap<String, LocalVolume>,
    /// It stopped gracefully, and nothing kept it from shipping.
    is_lossless: bool,
}

pub struct Recreation<'a> {
    pub faults: &'a Faults,
    pub store: &'a Store,
    pub spec: Value,
}

impl Recreation<'_> {
    pub async fn run(&self, accident: Accident) -> Result<End, Violation> {
        sleep(seconds(15..40)).await;
        match accident {
            Accident::KeyReplaced | Accident::BackupsExpired => self.damage_bucket(accident).await,
            Accident::EndOfLogLost => self.lose_end_of_log().await,
            Accident::Nothing => self.recover(&self.lose_somehow().await).await,
            Accident::ObjectsRestored => self.restore_objects().await,
            Accident::DestinationEdited => self.edit_destination().await,
            Accident::WrongPredecessorListed => self.list_wrong_predecessor().await,
            Accident::LostAgainAtOnce => {
                for _ in 0..pick(&[2, 2, 3, 10]) {
                    // Otherwise the first backup would be done before the pod is ready.
                    let bucket = &self.store.kubernetes.sites[self.store.name].bucket;
                    crate::lock(&bucket.health).delay = Duration::from_millis(400);
                    self.recover(&self.lose_somehow().await).await?;
                }
                Ok(End::Serving)
            }
            Accident::OldVolumesReturn | Accident::OldSiteWakes => {
                let first = self.lose_somehow().await;
                self.recover(&first).await?;
                self.within_timeout("made a backup", || self.store.is_backed_up())
                    .await?;
                sleep(seconds(10..20)).await;
                let second = self.lose_somehow().await;
                match accident {
                    Accident::OldVolumesReturn => self.return_volumes(&first, &second).await,
                    _ => self.wake_site(&first, &second).await,
                }
            }
        }
    }

    async fn settle(&self) -> Result<(), Violation> {
        if !self.faults.is_quiet {
            self.faults.healing.cancelled().await;
        }
        self.within_timeout("settled", || self.store.is_settled())
            .await?;
        sleep(Duration::from_secs(30)).await;
        Ok(())
    }

    async fn edit_destination(&self) -> Result<End, Violation> {
        self.settle().await?;
        // The inventory tracks one directory for each incarnation.
        inventory::damaged(&self.store.bucket_dir().into());
        let reverts = fastrand::bool();
        self.ship_to("s3://backups/elsewhere").await?;
        if !reverts {
            self.lose_somehow().await;
            return self.stall().await;
        }
        self.ship_to(text(&self.spec, "/backup/destination/url"))
            .await?;
        self.recover(&self.lose_somehow().await).await
    }

    async fn ship_to(&self, url: &str) -> Result<(), Violation> {
        say!("the user sets the destination to {url}");
        self.store
            .edit(json!({"backup": {"destination": {"url": url}}}));
        let is_used = || text(&self.store.condition("BackupReady"), "/message").contains(url);
        self.store
            .expect("used the destination", RECOVERY_TIMEOUT, is_used)
            .await?;
        sleep(seconds(15..30)).await;
        Ok(())
    }

    async fn list_wrong_predecessor(&self) -> Result<End, Violation> {
        self.recover(&self.lose_somehow().await).await?;
        let own = self.store.object()["status"]["identity"]["clusterId"].clone();
        say!("the user ignores {own}");
        self.store
            .edit(json!({"backup": {"ignorePredecessors": [own]}}));
        let warns = || self.store.condition("BackupConflict")["status"] == "True";
        let warned = self.within_timeout("reported its own id", warns).await;
        warned.map_err(|late| Invariant::Vigilance.broken(late.detail))?;
        Ok(End::Serving)
    }

    async fn damage_bucket(&self, accident: Accident) -> Result<End, Violation> {
        let (bucket, backups) = (
            self.store.bucket(),
            format!("{}/backups", self.store.bucket_dir()),
        );
        self.settle().await?;
        say!("{accident:?}");
        let before = bucket.under(&backups).await;
        match accident {
            Accident::KeyReplaced => keys::generate(),
            _ => {
                for path in &before {
                    bucket.remove(path).await;
                }
            }
        }
        if fastrand::bool() {
            self.lose(Loss::PowerLoss).await;
            return self.stall().await;
        }
        let is_new = |path| !before.contains(&path) && path.filename() == Some("manifest.json");
        let deadline = sim_os::now() + REPAIR_TIMEOUT;
        // An on-demand backup repairs nothing while the log ends in an unreadable segment.
        let is_failing = || self.store.condition("BackupReady")["reason"] == "LogNotShipped";
        while !bucket.under(&backups).await.into_iter().any(is_new) || is_failing() {
            if sim_os::now() > deadline {
                let detail = self
                    .store
                    .stalled("repaired its bucket", REPAIR_TIMEOUT)
                    .detail;
                return Err(Invariant::Vigilance.broken(detail));
            }
            sleep(Duration::from_secs(5)).await;
        }
        reach(Milestone::BucketRepaired);
        sleep(seconds(5..15)).await;
        self.recover(&self.lose_somehow().await).await
    }

    /// Removes the segment that the heartbeat reports as shipped, and all later ones.
    async fn lose_end_of_log(&self) -> Result<End, Violation> {
        sleep(Duration::from_secs(30)).await;
        let (lost, bucket) = (self.lose(Loss::PowerLoss).await, self.store.bucket());
        let heartbeat = bucket.read(&format!("{}/heartbeat", lost.dir)).await;
        let heartbeat: Value =
            serde_json::from_slice(&heartbeat.unwrap_or_default()).unwrap_or_default();
        let shipped = heartbeat["shipped"].as_u64().unwrap_or(0);
        for (first_index, path) in bucket.segments(&lost.dir).await.into_iter().rev() {
            bucket.remove(&path).await;
            if first_index <= shipped {
                break;
            }
        }
        self.apply();
        // A backup may have those entries.
        match self.end().await? {
            End::Stalled => Ok(End::Stalled),
            End::Serving => {
                require_entry(self.store, shipped)?;
                self.recovered(&lost).await
            }
        }
    }

    async fn restore_objects(&self) -> Result<End, Violation> {
        let (lost, api) = (self.lose_somehow().await, self.store.kubernetes.api());
        let mut kinds = BTreeSet::from_iter(lost.objects.keys().map(|key| &key.resource));
        kinds.retain(|kind| *kind != CLUSTERS && fastrand::u8(..3) > 0);
        say!("a backup tool restores {kinds:?}");
        for (key, saved) in lost
            .objects
            .iter()
            .filter(|(key, _)| kinds.contains(&key.resource))
        {
            let (mut object, metadata) = (Value::clone(saved), &saved["metadata"]);
            object["metadata"] =
                json!({"labels": metadata["labels"], "annotations": metadata["annotations"]});
            object.as_object_mut().and_then(|it| it.remove("status"));
            object
                .get_mut("spec")
                .and_then(|it| it.as_object_mut()?.remove("nodeName"));
            let _ = api.create(key, object);
        }
        self.apply();
        // Pods without their Secrets never report that their volumes are blank.
        if self.end().await? == End::Stalled
            && self.store.condition("Stalled")["reason"] == "VolumesRecreated"
        {
            say!("the user deletes the restored pods");
            for key in self.objects().keys().filter(|key| key.resource == PODS) {
                let _ = api.delete(key, &Value::Null);
            }
        }
        self.recovered(&lost).await
    }

    async fn return_volumes(&self, first: &Lost, second: &Lost) -> Result<End, Violation> {
        self.put_back(first, |resource| resource == PVCS);
        self.stall().await?;
        say!("the user retires the PVCs");
        let retired = json!({"metadata": {"labels": {"taskstore.dev/retired": "true"}}});
        for key in first.objects.keys().filter(|key| key.resource == PVCS) {
            let _ = self.store.kubernetes.api().patch(key, &retired);
        }
        self.recovered(second).await
    }

    async fn wake_site(&self, first: &Lost, second: &Lost) -> Result<End, Violation> {
        self.put_back(first, |resource| resource != PODS);
        let says = |kind, reason| self.store.condition(kind)["reason"] == reason;
        let knows = || says("Ready", "Sealed") || says("Stalled", "Superseded");
        let known = self.within_timeout("reported its successor", knows).await;
        known.map_err(|late| Invariant::Vigilance.broken(late.detail))?;
        reach(Milestone::Superseded);
        let is_sealed = says("Ready", "Sealed");
        self.lose_somehow().await;
        match is_sealed {
            true => self.recover(second).await,
            // Both stores have served, so only the user can choose.
            false => self.stall().await,
        }
    }

    async fn lose_somehow(&self) -> Lost {
        self.lose(pick(&[Loss::NamespaceDeleted, Loss::PowerLoss]))
            .await
    }

    async fn lose(&self, loss: Loss) -> Lost {
        say!("{} is lost: {loss:?}", self.store.name);
        let (store, api) = (self.store, self.store.kubernetes.api());
        let lost = Lost {
            cluster_id: text(&store.object(), "/status/identity/clusterId").into(),
            dir: store.bucket_dir(),
            objects: self.objects(),
            volumes: store.kubernetes.volumes.borrow().clone(),
            is_lossless: loss == Loss::NamespaceDeleted
                && self.faults.is_quiet
                && store.condition("BackupReady")["status"] == "True",
        };
        // The namespace's Secrets may go before its pods.
        let key = fs::read(KEY_FILE).expect("there is a key");
        fs::remove_file(KEY_FILE).expect("the key can be removed");
        let delete_all = || {
            let objects = self.objects();
            objects
                .keys()
                .for_each(|key| drop(api.delete(key, &Value::Null)));
            objects.is_empty() && store.nodes().is_empty()
        };
        let nodes = store.nodes();
        delete_all();
        if loss == Loss::PowerLoss {
            self.faults.kill(&nodes);
            self.faults.power_cycle(&nodes, sleep(seconds(1..2))).await;
        }
        until(delete_all).await;
        sleep(LATE_WRITES).await;
        // A paused operator may have created more.
        until(delete_all).await;
        fs::write(KEY_FILE, key).expect("the key can be written");
        if fastrand::bool() {
            say!("the bucket is copied");
            store.bucket().copy().await;
        }
        lost
    }

    fn objects(&self) -> BTreeMap<Key, Object> {
        let mut all = self.store.kubernetes.api().all();
        all.retain(|key, _| key.namespace == self.store.name);
        all
    }

    fn put_back(&self, lost: &Lost, is_wanted: impl Fn(&str) -> bool) {
        say!("objects of {} return", lost.cluster_id);
        let kubernetes = &self.store.kubernetes;
        kubernetes.volumes.borrow_mut().extend(lost.volumes.clone());
        for (key, object) in &lost.objects {
            if is_wanted(&key.resource) && !is_deleting(object) {
                kubernetes.api().put_back(key, object);
            }
        }
    }

    fn apply(&self) {
        say!("the user applies the manifest");
        self.store.create(
            CLUSTERS,
            "TaskStoreCluster",
            self.store.name,
            self.spec.clone(),
        );
    }

    async fn recover(&self, lost: &Lost) -> Result<End, Violation> {
        self.apply();
        self.recovered(lost).await
    }

    async fn recovered(&self, lost: &Lost) -> Result<End, Violation> {
        self.within_timeout("been recovered", || self.store.is_ready())
            .await?;
        let object = self.store.object();
        let [own, parent] = [
            "/status/identity/clusterId",
            "/status/restored/parent/clusterId",
        ]
        .map(|it| text(&object, it));
        if parent != lost.cluster_id || own != text(&object, "/metadata/uid") {
            let detail = format!(
                "{own} serves, from {parent:?} instead of {}",
                lost.cluster_id
            );
            return Err(Invariant::Recovery.broken(detail));
        }
        let shipped = self.store.bucket().segments(&lost.dir).await.pop();
        require_entry(self.store, shipped.map_or(0, |(index, _)| index))?;
        record_origin(self.store, NAMESPACES, lost.is_lossless)?;
        waits::check_recreation(&history(), self.store.incarnation())?;
        reach(Milestone::Recovered);
        Ok(End::Serving)
    }

    /// Applies the manifest, which must not start a store.
    async fn stall(&self) -> Result<End, Violation> {
        self.apply();
        match self.end().await? {
            End::Stalled => Ok(End::Stalled),
            End::Serving => {
                let identity = &self.store.object()["status"]["identity"];
                Err(Invariant::Recovery.broken(format!("{identity} serves instead of asking")))
            }
        }
    }

    async fn end(&self) -> Result<End, Violation> {
        let is_stalled = || self.store.condition("Stalled")["status"] == "True";
        self.within_timeout("started or stalled", || {
            self.store.is_ready() || is_stalled()
        })
        .await?;
        if self.store.is_ready() {
            return Ok(End::Serving);
        }
        reach(Milestone::RecoveryStalled);
        Ok(End::Stalled)
    }

    /// The timeout starts when the faults end.
    async fn within_timeout(
        &self,
        what: &str,
        is_done: impl Fn() -> bool,
    ) -> Result<(), Violation> {
        self.faults
            .healing
            .run_until_cancelled(until(&is_done))
            .await;
        self.store.expect(what, RECOVERY_TIMEOUT, is_done).await
    }
}
