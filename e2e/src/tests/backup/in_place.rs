//! In-place restores: a point-in-time restore under load that undoes a mistake and retains the previous state, and a
//! restore after losing all volumes.

use super::restore::{
    APART, EARLY, LATE, apply_restore, await_shipped, await_shipped_past, check_moment,
    check_until, destination, expect_completed, with_backups,
};
use super::s3::take_backup;
use crate::cluster::bucket;
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store};
use crate::tests::TestContext;
use crate::tests::recovery::quorum_loss::{HELD_NAMESPACE, check_held, create, hold};
use crate::tests::support::load::Load;
use crate::tests::support::offline;
use anyhow::{Context, Result, ensure};
use crds::backup::BackupPhase;
use crds::restore::RestorePhase;
use crds::status::{Identity, MemberStatus};
use crds::{TaskStoreBackup, TaskStoreRestoreStatus};
use jiff::Timestamp;
use kube::api::{Api, ListParams};
use std::time::Instant;
use taskstore_api::{TaskStoreClient, v1};

pub async fn point_in_time(test: TestContext) -> Result<()> {
    bucket::make().await?;
    bucket::secret(&test.cluster, &test.namespace).await?;
    let store = test.ready_store("store", 3).await?;
    let policy = format!(
        "{{\"backup\": {{\"destination\": {}}}}}",
        destination(&test)?
    );
    store.patch(&policy).await?;
    store.rolled_out(3, READY_TIMEOUT).await?;
    let load = Load::start(&store, "before").await?;
    load.await_creates(50).await?;
    take_backup(&store, "first").await?;
    load.await_creates(50).await?;
    take_backup(&store, "second").await?;
    let ledger = load.finish().await?;
    // This load spans the restore point, and runs until the cluster is healthy again.
    let load = Load::start(&store, "meanwhile").await?;
    load.await_creates(50).await?;
    let client = store.client().await?.with_deadline(READY_TIMEOUT);
    create(&client, EARLY).await?;
    let held = hold(&client).await?;
    tokio::time::sleep(APART).await;
    let good = Timestamp::now();
    tokio::time::sleep(APART).await;
    settle_early(&client).await?;
    create(&client, LATE).await?;
    let was = await_shipped_past(&store, good).await?;
    offline::check_log_replay(&test, &was).await?;
    let old = store.healed(3, READY_TIMEOUT).await?;
    let old = old.status.context("no status")?.members;

    check_wrong_identity_fails(&test, &was, good).await?;
    load.await_creates(20).await?;
    load.take_gap_ms();
    let start = Instant::now();
    let status = restore_in_place(&test, "back", &was, was.incarnation, good).await?;
    let restored = expect_completed(&status)?;
    load.await_creates(20).await?;
    let gap_seconds = load.take_gap_ms() / 1e3;
    test.measure("in_place_write_gap_seconds", gap_seconds);
    let whole = store.ready(3, READY_TIMEOUT).await?;
    test.measure_since("in_place_whole_seconds", start);
    let meanwhile = load.stop().await;

    let is = whole.status.and_then(|status| status.identity);
    let is = is.context("no identity")?;
    ensure!(
        is.cluster_id == was.cluster_id && is.incarnation > was.incarnation,
        "the identity was {was:?} and after the restore is {is:?}"
    );
    let client = store.client().await?.with_deadline(READY_TIMEOUT);
    ledger.check(&client).await.context("after the restore")?;
    let second = Timestamp::from_second(good.as_second())?;
    let kept = meanwhile.check_until(&client, second).await;
    kept.context("the load that ran in that second")?;
    check_moment(&client, &good).await?;
    check_held(&client, &held).await?;
    check_old_state_retained(&store, &old).await?;
    offline::check_same_state(&test, &was, &restored).await?;
    test.kubectl(&["delete", "taskstorerestore", "back"])
        .await?;
    let again = restore_in_place(&test, "back", &was, was.incarnation, good).await?;
    ensure!(
        expect_completed(&again)? == restored
            && store.get().await?.status.and_then(|now| now.identity) == Some(is),
        "the restore was applied again and ended as {again:?}"
    );
    let after = Load::start(&store, "after").await?;
    after.await_creates(50).await?;
    // The new incarnation backs up into its own directory, leaving the source's untouched.
    let (_, backup) = take_backup(&store, "after").await?;
    offline::restores(&test, "after", &backup).await?;
    after.finish().await.map(drop)
}

/// Deletes all pods and volumes under load, leaving only the custom resources and the bucket.
pub async fn volumes_lost(test: TestContext) -> Result<()> {
    let (store, load) = with_backups(&test).await?;
    take_backup(&store, "second").await?;
    let client = store.client().await?.with_deadline(READY_TIMEOUT);
    let held = hold(&client).await?;
    let was = await_shipped(&store, &client).await?;
    load.await_creates(100).await?;

    let old = store.get().await?.status.context("no status")?.members;
    for what in ["persistentvolumeclaims", "pods"] {
        let delete = ["delete", what, "--all", "--wait=false"];
        test.kubectl(&delete).await?;
    }
    for member in &old {
        let volume = format!("persistentvolumeclaim/{}", member.pod);
        let gone = ["wait", "--for=delete", &volume, KUBECTL_TIMEOUT];
        test.kubectl(&gone).await?;
    }
    let ledger = load.stop().await;
    let start = Instant::now();
    // No safety backup, because a cluster without quorum cannot take one.
    let yaml = restore_manifest(&test, "back", &was, &was, false)?;
    let status = apply_restore(&test, "back", &yaml).await?;
    let restored = expect_completed(&status)?;
    store.ready(3, READY_TIMEOUT).await?;
    test.measure_since("volumes_lost_whole_seconds", start);

    let client = store.client().await?.with_deadline(READY_TIMEOUT);
    check_until(&test, "volumes_lost", &ledger, &client, &restored).await?;
    check_held(&client, &held).await?;
    offline::check_same_state(&test, &was, &restored).await?;
    offline::check_log_replay(&test, &was).await?;
    Load::check_serves(&store, "after", 50).await
}

/// Settles the early task, by mistake.
async fn settle_early(client: &TaskStoreClient) -> Result<()> {
    let claim = v1::ClaimRequest {
        namespace: HELD_NAMESPACE.to_owned(),
        queues: vec![EARLY.to_owned()],
        wait_ms: 30_000,
        ..v1::ClaimRequest::default()
    };
    let claimed = client.claim(claim).await.context("claim")?.tasks;
    let claimed = claimed.into_iter().next().context("nothing was claimed")?;
    let complete = v1::CompleteRequest {
        lease: Some(v1::Lease {
            namespace: HELD_NAMESPACE.to_owned(),
            id: claimed.task.context("a claim without its task")?.id,
            lease_token: claimed.lease_token,
            ..Default::default()
        }),
        ..v1::CompleteRequest::default()
    };
    client.complete(complete).await.context("complete")?;
    Ok(())
}

/// Restores the cluster in place to `moment`, and returns the final status.
async fn restore_in_place(
    test: &TestContext,
    name: &str,
    was: &Identity,
    confirmed: u16,
    moment: Timestamp,
) -> Result<TaskStoreRestoreStatus> {
    let was_confirmed = Identity {
        incarnation: confirmed,
        ..was.clone()
    };
    let upto = format!("upto: {{ time: \"{moment:.0}\" }}");
    let yaml = restore_manifest(test, name, was, &was_confirmed, true)?;
    apply_restore(test, name, &format!("{yaml}  {upto}\n")).await
}

/// Returns the manifest of an in-place restore to the end of the shipped log.
pub fn restore_manifest(
    test: &TestContext,
    name: &str,
    was: &Identity,
    confirmed: &Identity,
    safety_backup: bool,
) -> Result<String> {
    let place = destination(test)?;
    let lineage = |of: &Identity| {
        let (id, incarnation) = (&of.cluster_id, of.incarnation);
        format!("{{ clusterId: {id}, incarnation: {incarnation} }}")
    };
    let (source, identity) = (lineage(was), lineage(confirmed));
    Ok(format!(
        "apiVersion: taskstore.dev/v1alpha1
kind: TaskStoreRestore
metadata: {{ name: {name} }}
spec:
  source:
    bucket: {{ destination: {place}, lineage: {source} }}
  cluster:
    name: store
    inPlace: {{ identity: {identity}, safetyBackup: {safety_backup} }}
"
    ))
}

/// A restore with the wrong identity must fail, and say where to find the right one.
async fn check_wrong_identity_fails(
    test: &TestContext,
    was: &Identity,
    moment: Timestamp,
) -> Result<()> {
    let status = restore_in_place(test, "mistaken", was, was.incarnation + 1, moment).await?;
    let message = status.message.clone().unwrap_or_default();
    ensure!(
        status.phase == RestorePhase::Failed && message.contains("status.identity"),
        "the restore ended as {status:?}"
    );
    Ok(())
}

/// Checks that the previous state is kept: on the old volumes, and in the backup that was made right before.
async fn check_old_state_retained(store: &Store, old: &[MemberStatus]) -> Result<()> {
    for member in old {
        ensure!(
            store.is_retired(&member.pod).await?,
            "the volume of {} is not retired",
            member.id
        );
    }
    let backups: Api<TaskStoreBackup> = Api::namespaced(store.kube.clone(), &store.namespace);
    let backups = backups.list(&ListParams::default()).await?.items;
    let is_before = |backup: &TaskStoreBackup| {
        let name = backup.metadata.name.as_deref().unwrap_or_default();
        let status = backup.status.as_ref();
        name.contains("-before-")
            && status.is_some_and(|status| status.phase == BackupPhase::Completed)
    };
    ensure!(backups.iter().any(is_before), "the store was not backed up");
    Ok(())
}
