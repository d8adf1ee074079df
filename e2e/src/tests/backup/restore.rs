//! Disaster recovery from an encrypted bucket, after everything else is lost under load. One cluster is restored to the
//! last second, and another to an earlier log index.

use super::s3::take_backup;
use crate::cluster::local::{self, Buckets, Startup};
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store};
use crate::cluster::{bucket, install};
use crate::tests::TestContext;
use crate::tests::recovery::quorum_loss::{check_held, create, hold};
use crate::tests::support::fixtures::loaded;
use crate::tests::support::load::{Ledger, Load};
use crate::tests::support::offline;
use anyhow::{Context, Result, ensure};
use crds::conditions::is_true;
use crds::restore::RestorePhase;
use crds::status::{Identity, Restored};
use crds::{
    ConditionType, TaskStoreBackupStatus, TaskStoreCluster, TaskStoreRestore,
    TaskStoreRestoreStatus,
};
use jiff::Timestamp;
use kube::api::Api;
use kube::runtime::wait::await_condition;
use std::fmt::Display;
use std::time::{Duration, Instant};
use taskstore_api::{TaskStoreClient, v1};
use tokio::time::timeout;

/// Two moments this far apart fall into different seconds, also by the store's clock.
pub const APART: Duration = Duration::from_millis(1_500);
pub const EARLY: &str = "early";
pub const LATE: &str = "late";

pub async fn namespace_lost(test: TestContext) -> Result<()> {
    let (store, load) = with_backups(&test).await?;
    await_restore_test(&store).await?;
    let client = store.client().await?.with_deadline(READY_TIMEOUT);
    create(&client, EARLY).await?;
    let (_, second) = take_backup(&store, "second").await?;
    create(&client, LATE).await?;
    let held = hold(&client).await?;
    let was = await_shipped(&store, &client).await?;
    load.await_creates(100).await?;

    let delete = ["delete", "namespace", &test.namespace, KUBECTL_TIMEOUT];
    test.cluster.kubectl(&delete).await?;
    let ledger = load.stop().await;
    restore_and_check(&test, "namespace_lost", &was, &ledger, &held).await?;

    check_replay_matches_backup(&test, &was, &ledger, &second).await?;
    check_missing_source_fails(&test, &was).await
}

/// Checks that the first backup plus the log reproduces the second backup exactly.
async fn check_replay_matches_backup(
    test: &TestContext,
    was: &Identity,
    ledger: &Ledger,
    second: &TaskStoreBackupStatus,
) -> Result<()> {
    let end = second.log_id.as_ref().context("it has an end")?;
    let source = |backup| Source {
        store: was,
        backup: Some(backup),
        index: Some(end.index),
    };
    let restored = restore(test, &source("first"), "earlier", "before", 1).await?;
    let alone = restore(test, &source("second"), "alone", "alone", 1).await?;
    ensure!(
        restored.backup == "first"
            && alone.backup == "second"
            && restored.log_id == *end
            && (&restored.log_id, &restored.state_hash) == (&alone.log_id, &alone.state_hash),
        "the log leads to {restored:?}, and the backup to {alone:?}"
    );
    let earlier = test.store("before").await?;
    earlier.ready(1, READY_TIMEOUT).await?;
    let client = earlier.client().await?.with_deadline(READY_TIMEOUT);
    ledger.check_until(&client, restored.restored_to.0).await?;
    check_moment(&client, &"the second backup").await
}

/// The whole Kubernetes cluster is lost, and a new one is created next to the bucket.
pub async fn kubernetes_lost(test: TestContext) -> Result<()> {
    let (store, load) = with_backups(&test).await?;
    take_backup(&store, "second").await?;
    let client = store.client().await?.with_deadline(READY_TIMEOUT);
    let held = hold(&client).await?;
    let was = await_shipped(&store, &client).await?;
    load.await_creates(100).await?;

    local::down(Buckets::Keep).await?;
    let ledger = load.stop().await;
    ensure!(
        local::up().await? == Startup::Created,
        "the Kubernetes was not lost"
    );
    install::from_checkout(&test.cluster).await?;
    restore_and_check(&test, "kubernetes_lost", &was, &ledger, &held).await
}

/// Creates a cluster under load, with a first backup and log shipping.
pub async fn with_backups(test: &TestContext) -> Result<(Store, Load)> {
    bucket::make().await?;
    bucket::secret(&test.cluster, &test.namespace).await?;
    let (store, load) = loaded(test, 3).await?;
    let policy = format!(
        "{{\"backup\": {{\"destination\": {}}}}}",
        destination(test)?
    );
    store.patch(&policy).await?;
    let (seconds, _) = take_backup(&store, "first").await?;
    test.measure("backup_seconds", seconds);
    kubectl_wait_completed(test, "taskstorebackup/first").await?;
    Ok((store, load))
}

/// Waits until the bucket holds everything that was acknowledged until now. Returns the store's identity.
pub async fn await_shipped(store: &Store, client: &TaskStoreClient) -> Result<Identity> {
    tokio::time::sleep(APART).await;
    let now = Timestamp::now();
    tokio::time::sleep(APART).await;
    create(client, "last").await?;
    await_shipped_past(store, now).await
}

/// Restores the store into a new namespace of the old name. The store must hold everything that was
/// acknowledged until its last second.
async fn restore_and_check(
    test: &TestContext,
    name: &str,
    was: &Identity,
    ledger: &Ledger,
    held: &v1::ClaimedTask,
) -> Result<()> {
    let create_namespace = ["create", "namespace", &test.namespace];
    test.cluster.kubectl(&create_namespace).await?;
    bucket::secret(&test.cluster, &test.namespace).await?;
    let start = Instant::now();
    let all = Source {
        store: was,
        backup: None,
        index: None,
    };
    let restored = restore(test, &all, "latest", "store", 3).await?;
    let created_ms = held.task.as_ref().map_or(0, |task| task.created_ms);
    ensure!(
        restored.restored_to.0.as_millisecond() >= created_ms as i64,
        "{restored:?} ends before {held:?}, which was shipped"
    );
    test.measure_since(&format!("{name}_restored_to_serving_seconds"), start);
    let store = test.store("store").await?;
    let found = store.ready(3, READY_TIMEOUT).await?;
    test.measure_since(&format!("{name}_restored_to_whole_seconds"), start);
    let status = found.status.context("no status")?;
    let is = status.identity.context("no identity")?;
    ensure!(
        is.incarnation > was.incarnation && is.cluster_id != was.cluster_id,
        "{is:?} is restored from {was:?}"
    );
    let client = store.client().await?.with_deadline(READY_TIMEOUT);
    check_until(test, name, ledger, &client, &restored).await?;
    check_held(&client, held).await?;
    offline::check_same_state(test, was, &restored).await?;
    offline::check_log_replay(test, was).await?;
    let after = Load::start(&store, "after").await?;
    after.await_creates(50).await?;
    // The restored cluster backs up into its own directory.
    let (_, backup) = take_backup(&store, "after").await?;
    offline::restores(test, "after", &backup).await?;
    after.finish().await.map(drop)
}

/// Checks what was acknowledged before the end of the shipped log, and records how many seconds of work are
/// lost.
pub async fn check_until(
    test: &TestContext,
    name: &str,
    ledger: &Ledger,
    client: &TaskStoreClient,
    restored: &Restored,
) -> Result<()> {
    let end = restored.restored_to.0;
    let last = ledger.last_created().context("nothing was created")?;
    let seconds = last.duration_since(end).as_secs_f64().max(0.0);
    test.measure(&format!("{name}_loses_seconds"), seconds);
    let checked = ledger.check_until(client, end).await;
    checked.context("after the restore")
}

/// Returns the backup destination as JSON, which is also YAML.
pub fn destination(test: &TestContext) -> Result<String> {
    let place = serde_json::json!({
        "url": bucket::url(&test.namespace),
        "endpoint": bucket::endpoint(),
        "pathStyle": true,
        "caBundle": bucket::ca_pem()?,
        "credentials": { "name": bucket::SECRET },
        "encryptionKeys": { "name": bucket::KEYS },
    });
    Ok(place.to_string())
}

/// Uses `kubectl wait`, as a user would.
async fn kubectl_wait_completed(test: &TestContext, what: &str) -> Result<()> {
    let completed = "--for=jsonpath={.status.phase}=Completed";
    test.kubectl(&["wait", what, completed, KUBECTL_TIMEOUT])
        .await
        .map(drop)
}

pub async fn await_restore_test(store: &Store) -> Result<()> {
    let passed = |cluster: &TaskStoreCluster| {
        let conditions = cluster.status.as_ref().map(|status| &status.conditions);
        conditions.is_some_and(|all| is_true(all, ConditionType::BackupVerified))
    };
    let found = store
        .until("a restore test passes", READY_TIMEOUT, passed)
        .await?;
    let backup = found.status.and_then(|status| status.backup);
    let drill = backup
        .and_then(|backup| backup.last_drill)
        .context("there was no restore test")?;
    let restorable = drill
        .restorable
        .context("the restore test restored nothing")?;
    ensure!(
        restorable.tasks >= 100,
        "the restore test restored only {restorable:?}"
    );
    let gone = store.pods_api();
    let drill = crds::names::drill(&store.name);
    let gone = await_condition(
        gone,
        &drill,
        |pod: Option<&k8s_openapi::api::core::v1::Pod>| pod.is_none(),
    );
    timeout(READY_TIMEOUT, gone)
        .await
        .context("the restore test's pod was not deleted")??;
    Ok(())
}

/// Waits until the restore window extends past the second of `moment`. Reaching that second is not enough, because a
/// backup taken within it would. Returns the cluster's identity.
pub async fn await_shipped_past(store: &Store, moment: Timestamp) -> Result<Identity> {
    let is_past = |cluster: &TaskStoreCluster| {
        let backup = cluster
            .status
            .as_ref()
            .and_then(|status| status.backup.as_ref());
        let to = backup.and_then(|backup| backup.recoverable_to.as_ref());
        to.is_some_and(|to| to.0.as_second() > moment.as_second())
    };
    let found = store
        .until("the log is shipped", READY_TIMEOUT, is_past)
        .await?;
    found
        .status
        .and_then(|status| status.identity)
        .context("no identity")
}

/// What a restore reads from a bucket. Without `backup` it begins with the newest one that leads to its target, and
/// without `index` it reads the whole log.
struct Source<'a> {
    store: &'a Identity,
    backup: Option<&'a str>,
    index: Option<u64>,
}

fn restore_manifest(
    test: &TestContext,
    source: &Source<'_>,
    name: &str,
    cluster: &str,
    replicas: u32,
) -> Result<String> {
    let Source {
        store,
        backup,
        index,
    } = source;
    let backup = backup.map_or(String::new(), |name| format!("backup: {name}"));
    let index = index.map_or(String::new(), |index| format!("index: {index}"));
    let place = destination(test)?;
    Ok(format!(
        "apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreRestore
metadata: {{ name: {name} }}
spec:
  source:
    bucket:
      destination: {place}
      lineage: {{ clusterId: {}, incarnation: {} }}
      {backup}
  upto: {{ {index} }}
  cluster:
    name: {cluster}
    spec:
      replicas: {replicas}
      storage: {{ size: 1Gi, logBudget: 256Mi }}
      resources: {{ requests: {{ cpu: 20m, memory: 64Mi }} }}
      backup: {{ destination: {place} }}
",
        store.cluster_id, store.incarnation
    ))
}

/// Applies a TaskStoreRestore, and returns its final status.
pub async fn apply_restore(
    test: &TestContext,
    name: &str,
    yaml: &str,
) -> Result<TaskStoreRestoreStatus> {
    test.apply(yaml).await?;
    let restores: Api<TaskStoreRestore> =
        Api::namespaced(test.cluster.client().await?, &test.namespace);
    let is_over = |found: Option<&TaskStoreRestore>| {
        let status = found.and_then(|found| found.status.as_ref());
        status.is_some_and(|status| status.phase.is_final())
    };
    let ended = timeout(
        READY_TIMEOUT,
        await_condition(restores.clone(), name, is_over),
    )
    .await;
    match ended {
        Ok(found) => {
            let status = found?.and_then(|found| found.status);
            status.context("the restore is gone")
        }
        Err(_) => {
            let status = restores.get(name).await.map(|found| found.status);
            anyhow::bail!("the restore {name} does not end; its status is {status:?}")
        }
    }
}

async fn restore(
    test: &TestContext,
    source: &Source<'_>,
    name: &str,
    cluster: &str,
    replicas: u32,
) -> Result<Restored> {
    let yaml = restore_manifest(test, source, name, cluster, replicas)?;
    let restored = expect_completed(&apply_restore(test, name, &yaml).await?)?;
    kubectl_wait_completed(test, &format!("taskstorerestore/{name}")).await?;
    Ok(restored)
}

/// Returns what a completed restore has restored.
pub fn expect_completed(status: &TaskStoreRestoreStatus) -> Result<Restored> {
    let restored = status.restored.clone();
    restored
        .filter(|_| status.phase == RestorePhase::Completed)
        .with_context(|| format!("the restore ended as {status:?}"))
}

/// Checks that the task from before the moment waits, and that the one from after it does not exist.
pub async fn check_moment(client: &TaskStoreClient, moment: &impl Display) -> Result<()> {
    let found = (waiting(client, EARLY).await?, waiting(client, LATE).await?);
    ensure!(
        found == (1, 0),
        "{found:?} tasks of before and after {moment}"
    );
    Ok(())
}

async fn waiting(client: &TaskStoreClient, queue: &str) -> Result<u64> {
    let request = v1::QueueStatsRequest {
        namespace: crate::tests::recovery::quorum_loss::HELD_NAMESPACE.to_owned(),
        queue: queue.to_owned(),
        ..Default::default()
    };
    let stats = client.queue_stats(request).await.context("queue stats")?;
    Ok(stats.available)
}

/// A restore from a source that is not in the bucket must fail with a clear message, and must not start an empty
/// cluster.
async fn check_missing_source_fails(test: &TestContext, of: &Identity) -> Result<()> {
    let other = Identity {
        incarnation: of.incarnation + 5,
        ..of.clone()
    };
    let source = Source {
        store: &other,
        backup: None,
        index: None,
    };
    let yaml = restore_manifest(test, &source, "wrong", "wrong", 1)?;
    let status = apply_restore(test, "wrong", &yaml).await?;
    let message = status.message.clone().unwrap_or_default();
    ensure!(
        status.phase == RestorePhase::Failed && message.contains("a backup in s3://"),
        "the restore ended as {status:?}"
    );
    let wrong = test.store("wrong").await?;
    let status = wrong.get().await?.status.context("no status")?;
    ensure!(
        !is_true(&status.conditions, ConditionType::Ready),
        "the cluster serves although its restore failed"
    );
    Ok(())
}
