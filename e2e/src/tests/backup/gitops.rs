//! Disaster recovery when a GitOps tool applies the manifests.

use super::restore::await_shipped;
use super::s3::take_backup;
use super::takeover::{self, apply, wait};
use crate::cluster::bucket;
use crate::cluster::local::Frozen;
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store, has_reason};
use crate::tests::TestContext;
use crate::tests::support::load::{Ledger, Load};
use anyhow::{Context, Result, ensure};
use crds::conditions::message;
use crds::names::label;
use crds::{ConditionType, Reason, TaskStoreBackupStatus, TaskStoreCluster};
use jiff::Timestamp;
use kube::ResourceExt;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};
use taskstore_api::v1;
use tempfile::TempDir;

pub const STORE: &str = "store";
/// A recovery watches its predecessor for two minutes, and then waits for a seal.
pub const RECOVERY_TIMEOUT: Duration = Duration::from_mins(6);

/// A store's manifest, with a bucket of its own that can be taken away.
pub struct Git<'a> {
    test: &'a TestContext,
    pub spec: Value,
    bucket: TempDir,
}

impl<'a> Git<'a> {
    pub async fn new(test: &'a TestContext, replicas: i32) -> Result<Self> {
        bucket::make().await?;
        let name = format!("gitops-{:08x}", fastrand::u32(..));
        let mut bucket = tempfile::Builder::new();
        let bucket = bucket
            .prefix(&name)
            .rand_bytes(0)
            .tempdir_in(bucket::dir().join(".."))?;
        let mut spec = takeover::spec(test)?;
        spec["replicas"] = json!(replicas);
        spec["backup"]["destination"]["url"] = json!(format!("s3://{name}"));
        spec["backup"]["whenRecreated"] = json!("Restore");
        Ok(Self { test, spec, bucket })
    }

    /// The directory that holds the bucket's objects.
    pub fn bucket(&self) -> &Path {
        self.bucket.path()
    }

    async fn send(&self, verb: &[&str]) -> Result<Store> {
        let (cluster, namespace) = (&self.test.cluster, &self.test.namespace);
        bucket::secret(cluster, namespace).await?;
        let object = json!({
            "apiVersion": "taskstore.dev/v1alpha1", "kind": "TaskStoreCluster",
            "metadata": {"name": STORE, "namespace": namespace}, "spec": self.spec,
        });
        cluster
            .kubectl_feed(&[verb, &["-f", "-"]].concat(), &object.to_string())
            .await?;
        self.test.store(STORE).await
    }

    pub async fn sync(&self) -> Result<Store> {
        self.send(&["apply", "--server-side", "--field-manager=gitops"])
            .await
    }

    /// Syncs while the bucket is gone, and brings it back once the store reports that.
    async fn sync_during_outage(&self) -> Result<Store> {
        let away = self.bucket.path().with_extension("away");
        fs::rename(&self.bucket, &away)?;
        let store = self.sync().await?;
        let waits = |cluster: &TaskStoreCluster| {
            let conditions = cluster.status.as_ref().map_or(&[][..], |it| &it.conditions);
            let message = message(
                conditions,
                ConditionType::Progressing,
                Reason::SearchingBucket,
            );
            message.is_some_and(|it| it.contains("once the bucket can be searched"))
        };
        let waited = store
            .until("it waits for the bucket", READY_TIMEOUT, waits)
            .await;
        fs::rename(away, &self.bucket)?;
        waited.map(|_| store)
    }

    pub async fn lose_namespace(&self) -> Result<()> {
        let (cluster, namespace) = (&self.test.cluster, &self.test.namespace);
        cluster
            .kubectl(&["delete", "namespace", namespace, KUBECTL_TIMEOUT])
            .await?;
        cluster
            .kubectl(&["create", "namespace", namespace])
            .await
            .map(drop)
    }

    /// Starts a store of one member, backs it up with some tasks, and loses its namespace.
    pub async fn back_up_and_lose(&self) -> Result<TaskStoreBackupStatus> {
        let store = self.sync().await?;
        store.ready(1, READY_TIMEOUT).await?;
        Load::check_serves(&store, "load", 10).await?;
        let (_, backup) = take_backup(&store, "last").await?;
        self.lose_namespace().await?;
        Ok(backup)
    }

    /// Creates the store from a backup and the current manifest.
    pub async fn restore(&self, backup: TaskStoreBackupStatus) -> Result<Store> {
        let test = self.test;
        bucket::secret(&test.cluster, &test.namespace).await?;
        let source =
            json!({"bucket": {"destination": backup.destination, "lineage": backup.lineage}});
        let restore = json!({"source": source, "cluster": {"name": STORE, "spec": self.spec}});
        let store = apply(test, "TaskStoreRestore", STORE, restore).await?;
        wait(test, &store, "--for=jsonpath={.status.phase}=Completed").await?;
        Ok(store)
    }

    pub async fn delete_cluster(&self, cascade: &str) -> Result<()> {
        let delete = [
            "delete",
            "taskstorecluster",
            STORE,
            &format!("--cascade={cascade}"),
            KUBECTL_TIMEOUT,
        ];
        self.test.kubectl(&delete).await.map(drop)
    }
}

/// Runs tasks until the bucket has them. Returns the store's cluster id too.
pub async fn fill(store: &Store, namespace: &str) -> Result<(Ledger, String)> {
    let load = Load::start(store, namespace).await?;
    load.await_creates(200).await?;
    let ledger = load.finish().await?;
    let identity = await_shipped(store, &store.client().await?).await?;
    Ok((ledger, identity.cluster_id))
}

pub async fn await_reason(store: &Store, kind: ConditionType, reason: Reason) -> Result<()> {
    let is_reported = |cluster: &TaskStoreCluster| has_reason(cluster, kind, reason);
    store
        .until(reason.as_str(), RECOVERY_TIMEOUT, is_reported)
        .await
        .map(drop)
}

pub async fn same_manifest_recovers(test: TestContext) -> Result<()> {
    let mut git = Git::new(&test, 3).await?;
    git.spec["backup"]["allowTakeover"] = json!(false);
    let mut store = git.sync().await?;
    store.ready(3, READY_TIMEOUT).await?;
    let mut ledgers = Vec::new();
    for round in ["first", "second"] {
        let lost = await_shipped(&store, &store.client().await?)
            .await?
            .cluster_id;
        let load = Load::start(&store, round).await?;
        load.await_creates(200).await?;
        git.lose_namespace().await?;
        ledgers.push(load.stop().await);
        store = git.sync_during_outage().await?;
        let start = Instant::now();
        await_reason(&store, ConditionType::Ready, Reason::Serving).await?;
        test.measure_since("same_manifest_recovery_seconds", start);
        let status = store
            .ready(3, READY_TIMEOUT)
            .await?
            .status
            .unwrap_or_default();
        ensure!(
            status
                .restored
                .is_some_and(|it| it.parent.cluster_id == lost)
        );
        for ledger in &ledgers {
            let client = store.client().await?.with_deadline(READY_TIMEOUT);
            ledger.check_until(&client, Timestamp::now()).await?;
        }
        let has_no_conflict = |cluster: &TaskStoreCluster| {
            let backup = cluster.status.as_ref().and_then(|it| it.backup.as_ref());
            backup
                .and_then(|it| it.predecessors.as_ref())
                .is_some_and(|it| it.found.is_empty())
        };
        store
            .until("a search finds no conflict", READY_TIMEOUT, has_no_conflict)
            .await?;
    }

    git.lose_namespace().await?;
    git.spec["backup"]["whenRecreated"] = json!("StartEmpty");
    await_reason(
        &git.sync().await?,
        ConditionType::BackupConflict,
        Reason::PredecessorFound,
    )
    .await
}

/// Each recovered store gets one more task, and is deleted as soon as it is Ready.
pub async fn lost_again_at_once(test: TestContext) -> Result<()> {
    /// Each takes almost three minutes. The simulator does ten.
    const ROUNDS: u32 = 3;
    let mut git = Git::new(&test, 3).await?;
    git.spec["backup"]["allowTakeover"] = json!(false);
    let mut store = git.sync().await?;
    store.ready(3, READY_TIMEOUT).await?;
    let (ledger, _) = fill(&store, "first").await?;
    let create = |round: u32| v1::CreateRequest {
        namespace: "rounds".into(),
        queue: "tasks".into(),
        task: Some(v1::NewTask {
            id: round.to_string(),
            ..Default::default()
        }),
    };
    for round in 0..ROUNDS {
        store.client().await?.create(create(round)).await?;
        git.lose_namespace().await?;
        store = git.sync().await?;
        await_reason(&store, ConditionType::Ready, Reason::Serving)
            .await
            .with_context(|| format!("recovery {}", round + 1))?;
    }
    let client = store.client().await?;
    for round in 0..ROUNDS {
        ensure!(
            client.create(create(round)).await?.existed,
            "task {round} is lost"
        );
    }
    ledger.check(&client).await
}

/// The first site is a member that keeps running where the operator cannot see it.
pub async fn second_site(test: TestContext) -> Result<()> {
    let git = Git::new(&test, 1).await?;
    let store = git.sync().await?;
    await_reason(
        &store,
        ConditionType::TakeoverReady,
        Reason::TakeoverAllowed,
    )
    .await?;
    store.ready(1, READY_TIMEOUT).await?;
    let (ledger, id) = fill(&store, "load").await?;
    let first = store.pods_api().get(&store.leader().await?).await?;
    let pod = first.name_any();
    git.delete_cluster("orphan").await?;
    test.kubectl(&["label", "pod", "--all", &format!("{}-", label::CLUSTER)])
        .await?;
    test.kubectl(&["label", "pvc", "--all", "taskstore.dev/retired=true"])
        .await?;

    let store = git.sync_during_outage().await?;
    await_reason(&store, ConditionType::Stalled, Reason::PredecessorAlive).await?;
    let record = git.bucket.path().join(&id).join("successors/00001.json");
    ensure!(!record.exists(), "a live store got a successor");
    store.pod_ready(&pod, READY_TIMEOUT).await?;

    let frozen = Frozen::pod(&first.uid().context("no UID")?)?;
    git.delete_cluster("foreground").await?;
    let store = git.sync().await?;
    store.ready(1, RECOVERY_TIMEOUT).await?;
    ledger
        .check(&store.client().await?.with_deadline(READY_TIMEOUT))
        .await?;
    drop(frozen);
    let seal = git.bucket.path().join(id).join("1/seals/00001.json");
    let sealed = async {
        while !seal.exists() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::time::timeout(READY_TIMEOUT, sealed)
        .await
        .context("the first site did not seal itself")
}

pub async fn restored_then_synced(test: TestContext) -> Result<()> {
    let mut git = Git::new(&test, 1).await?;
    let without_suspend = git.spec.clone();
    git.spec["backup"]["suspend"] = json!(true);
    let backup = git.back_up_and_lose().await?;
    git.restore(backup).await?;

    git.sync().await?;
    git.spec = without_suspend;
    // A change of a field that the operator still owned would be a conflict.
    git.spec["replicas"] = json!(3);
    let synced = git.sync().await?.ready(3, READY_TIMEOUT).await?;
    ensure!(
        synced.spec.backup.is_some_and(|it| !it.suspend),
        "a field that was removed in Git has stayed"
    );
    git.send(&["replace", "--dry-run=server"]).await.map(drop)
}
