//! Backups to a real S3 server under load: invalid credentials, an on-demand backup whose member dies midway, the
//! schedule, log shipping and retention.

use crate::cluster::bucket;
use crate::cluster::store::{READY_TIMEOUT, Store, has_reason};
use crate::tests::TestContext;
use crate::tests::support::fixtures::loaded;
use anyhow::{Context, Result, ensure};
use crds::backup::{BackupPhase, TaskStoreBackupSpec};
use crds::conditions::get;
use crds::{
    ConditionType, Reason, TaskStoreBackup, TaskStoreBackupStatus, TaskStoreCluster, names,
};
use k8s_openapi::api::events::v1::Event;
use kube::api::{Api, DeleteParams, ListParams, PostParams};
use kube::runtime::wait::await_condition;
use serde_json::json;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use taskstore_api::v1;
use tokio::time::timeout;

/// Events are written in the background, so the test has to ask again.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub async fn under_load(test: TestContext) -> Result<()> {
    bucket::make().await?;
    bucket::secret(&test.cluster, &test.namespace).await?;
    let wrong = [
        "create",
        "secret",
        "generic",
        "wrong",
        "--from-literal=AWS_ACCESS_KEY_ID=taskstore-local",
        "--from-literal=AWS_SECRET_ACCESS_KEY=wrong",
    ];
    test.kubectl(&wrong).await?;
    let (store, load) = loaded(&test, 3).await?;
    let dir = bucket::dir().join(&test.namespace);

    check_wrong_credentials_rejected(&store).await?;
    ensure!(!dir.exists(), "a check with wrong keys left something");
    let start = Instant::now();
    let right = json!({"destination": {"credentials": {"name": bucket::SECRET}}});
    store.patch(&json!({ "backup": right }).to_string()).await?;
    store
        .until("the destination is accepted", READY_TIMEOUT, |cluster| {
            has_reason(
                cluster,
                ConditionType::BackupReady,
                Reason::DestinationAccepted,
            )
        })
        .await?;
    test.measure_since("backup_accepted_seconds", start);
    store.healed(3, READY_TIMEOUT).await?;

    let (seconds, made) = take_backup(&store, "by-hand").await?;
    test.measure("backup_by_hand_seconds", seconds);
    applied_again(&store, "by-hand", &made).await?;
    await_event(&store, "CompleteBackup", "by-hand").await?;
    member_dies(&store).await?;
    load.await_creates(50).await?;
    schedule_and_retention(&store, &dir).await?;
    store.patch(r#"{"backup": null}"#).await?;
    store
        .until("log shipping ends", READY_TIMEOUT, |cluster| {
            let status = cluster.status.as_ref();
            status.is_some_and(|status| status.backup.is_none())
        })
        .await?;
    fs::remove_dir_all(&dir).with_context(|| format!("remove {}", dir.display()))?;
    load.finish().await.map(drop)
}

async fn check_wrong_credentials_rejected(store: &Store) -> Result<()> {
    let backup = json!({
        "destination": {
            "url": bucket::url(&store.namespace),
            "endpoint": bucket::endpoint(),
            "pathStyle": true,
            "caBundle": bucket::ca_pem()?,
            "credentials": {"name": "wrong"},
        },
    });
    store
        .patch(&json!({ "backup": backup }).to_string())
        .await?;
    let cluster = store
        .until("the destination is refused", READY_TIMEOUT, |cluster| {
            has_reason(
                cluster,
                ConditionType::BackupReady,
                Reason::DestinationRefused,
            )
        })
        .await?;
    let conditions = cluster.status.unwrap_or_default().conditions;
    let reported =
        get(&conditions, ConditionType::BackupReady).context("the condition was just there")?;
    ensure!(
        reported.message.contains("credentials are not accepted"),
        "the keys are not named: {}",
        reported.message
    );
    Ok(())
}

fn backups(store: &Store) -> Api<TaskStoreBackup> {
    Api::namespaced(store.kube.clone(), &store.namespace)
}

async fn create(store: &Store, name: &str) -> Result<()> {
    let spec = TaskStoreBackupSpec {
        cluster: store.name.clone(),
    };
    let backup = TaskStoreBackup::new(name, spec);
    backups(store)
        .create(&PostParams::default(), &backup)
        .await?;
    Ok(())
}

/// Waits until a backup's status matches. On timeout, the error includes the status.
async fn until(
    store: &Store,
    name: &str,
    met: impl Fn(&TaskStoreBackupStatus) -> bool,
) -> Result<TaskStoreBackupStatus> {
    let met = |found: Option<&TaskStoreBackup>| {
        let status = found.and_then(|found| found.status.as_ref());
        status.is_some_and(|status| met(status) || status.phase == BackupPhase::Failed)
    };
    let wait = timeout(READY_TIMEOUT, await_condition(backups(store), name, met)).await;
    let Ok(found) = wait else {
        let status = backups(store).get(name).await?.status;
        anyhow::bail!("the backup {name} stays {status:?}");
    };
    let status = found?.and_then(|found| found.status);
    let status = status.with_context(|| format!("the backup {name} is gone"))?;
    ensure!(
        status.phase != BackupPhase::Failed,
        "the backup {name} has failed: {status:?}"
    );
    Ok(status)
}

async fn completed(store: &Store, name: &str) -> Result<TaskStoreBackupStatus> {
    until(store, name, |status| status.phase == BackupPhase::Completed).await
}

/// Makes a backup and checks its status. Returns how many seconds it took, and the status.
pub async fn take_backup(store: &Store, name: &str) -> Result<(f64, TaskStoreBackupStatus)> {
    let start = Instant::now();
    create(store, name).await?;
    let status = completed(store, name).await?;
    let seconds = start.elapsed().as_secs_f64();
    let identity = store.get().await?.status.and_then(|status| status.identity);
    let identity = identity.context("the cluster has an identity")?;
    let lineage = status.lineage.as_ref().context("it is somewhere")?;
    ensure!(
        (&lineage.cluster_id, lineage.incarnation) == (&identity.cluster_id, identity.incarnation),
        "the backup is in the directory of another store"
    );
    ensure!(
        status.bytes > Some(0) && status.tasks > Some(0),
        "the backup is empty"
    );
    Ok((seconds, status))
}

/// Deletes and recreates a TaskStoreBackup, as GitOps tools do. The new object must adopt the existing backup.
async fn applied_again(store: &Store, name: &str, made: &TaskStoreBackupStatus) -> Result<()> {
    let parameters = DeleteParams::default();
    backups(store).delete(name, &parameters).await?;
    create(store, name).await?;
    let again = completed(store, name).await?;
    let facts = |status: &TaskStoreBackupStatus| (status.log_id, status.checksum.clone());
    ensure!(
        facts(&again) == facts(made),
        "the backup {name} was {made:?} and is {again:?}"
    );
    Ok(())
}

/// Waits for an Event of the cluster about this backup, as `kubectl describe` shows it.
async fn await_event(store: &Store, reason: &str, backup: &str) -> Result<()> {
    let events: Api<Event> = Api::namespaced(store.kube.clone(), &store.namespace);
    let is_it = |event: &Event| {
        let (reported, note) = (event.reason.as_deref(), event.note.as_deref());
        reported == Some(reason) && note.is_some_and(|note| note.contains(backup))
    };
    let outcome = async {
        while !events.list(&ListParams::default()).await?.iter().any(is_it) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    };
    let outcome = timeout(READY_TIMEOUT, outcome).await;
    outcome.with_context(|| format!("no Event with the reason {reason} names {backup}"))?
}

/// Throttles a backup and kills its member midway. Another member must complete it.
async fn member_dies(store: &Store) -> Result<()> {
    create_large(store).await?;
    store
        .patch(r#"{"backup": {"bytesPerSecondMax": "64Ki"}}"#)
        .await?;
    create(store, "in-trouble").await?;
    let status = until(store, "in-trouble", |status| status.member.is_some()).await?;
    let member = status.member.context("a member writes it")?;
    // A running backup keeps its bandwidth limit.
    store
        .patch(r#"{"backup": {"bytesPerSecondMax": null}}"#)
        .await?;
    store.kill(&names::pod(&store.name, member)).await?;
    let status = completed(store, "in-trouble").await?;
    ensure!(
        status.member.is_some_and(|other| other != member),
        "{member} was killed while it wrote the backup, whose status is {status:?}"
    );
    store.healed(3, READY_TIMEOUT).await.map(drop)
}

/// Creates a task that makes a backup take at least 16 seconds at the lowest rate.
async fn create_large(store: &Store) -> Result<()> {
    let payload: Vec<u8> = std::iter::repeat_with(|| fastrand::u8(..))
        .take(1 << 20)
        .collect();
    let task = v1::NewTask {
        payload: payload.into(),
        ..v1::NewTask::default()
    };
    let create = v1::CreateRequest {
        namespace: "large".to_owned(),
        queue: "large".to_owned(),
        task: Some(task),
    };
    let client = store.client().await?.with_deadline(READY_TIMEOUT);
    client.create(create).await.context("create")?;
    Ok(())
}

/// Schedules a backup every minute with a retention of two. The backup that a restore test verified must be kept too,
/// and log shipping must continue.
async fn schedule_and_retention(store: &Store, dir: &std::path::Path) -> Result<()> {
    let tested_backup = |cluster: &TaskStoreCluster| {
        let backup = cluster.status.as_ref()?.backup.as_ref()?;
        let restored = backup.last_drill.as_ref()?.restorable.as_ref()?;
        Some(restored.backup.clone())
    };
    let is_tested = |cluster: &TaskStoreCluster| tested_backup(cluster).is_some();
    let cluster = store
        .until("a restore test has passed", READY_TIMEOUT, is_tested)
        .await?;
    let verified = tested_backup(&cluster).context("it was just there")?;
    let old = match verified.as_str() {
        "by-hand" => "in-trouble",
        _ => "by-hand",
    };
    let (lineage, before) = {
        let status = cluster.status.unwrap_or_default();
        let identity = status.identity.context("the cluster has an identity")?;
        let incarnation = identity.incarnation.to_string();
        let lineage: PathBuf = [&identity.cluster_id, &incarnation].iter().collect();
        (dir.join(lineage), status.backup.unwrap_or_default())
    };
    let backup_dir = |name: &str| lineage.join("backups").join(name);
    ensure!(
        backup_dir(old).join("manifest.json").exists(),
        "{old} is not in the bucket"
    );
    let each_minute = r#"{"backup": {"schedule": "* * * * *", "keep": {"count": 2}}}"#;
    store.patch(each_minute).await?;
    let gone = |found: Option<&TaskStoreBackup>| found.is_none();
    timeout(READY_TIMEOUT, await_condition(backups(store), old, gone))
        .await
        .with_context(|| format!("{old} was never deleted"))??;
    ensure!(
        !backup_dir(old).exists(),
        "{old} is in the bucket, and its object is gone"
    );
    ensure!(
        backup_dir(&verified).join("manifest.json").exists(),
        "{verified}, which the last restore test used, is gone"
    );
    let what = "a scheduled backup completes and the restore window advances";
    store
        .until(what, READY_TIMEOUT, |cluster| {
            let status = cluster
                .status
                .as_ref()
                .and_then(|status| status.backup.as_ref());
            status.is_some_and(|now| {
                now.recoverable_to > before.recoverable_to && now.last_success > before.last_success
            })
        })
        .await?;
    Ok(())
}
