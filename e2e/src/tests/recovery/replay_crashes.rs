//! A log entry crashes or blocks every member. Status names it, and the runbook brings the store back with all earlier writes.

use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store, has_reason};
use crate::release::images;
use crate::tests::TestContext;
use crate::tests::support::fixtures::{plant, small, with_image};
use crate::tests::support::load::{Ledger, Load};
use anyhow::{Context, Result};
use crds::conditions::get;
use crds::{ConditionType, Reason, TaskStoreClusterStatus};
use serde_json::json;
use std::time::Instant;
use tokio_util::task::AbortOnDropHandle;

/// Three members panic, and a recovery drops the entry.
pub async fn stop_before(test: TestContext) -> Result<()> {
    let image = images::faulty().await?;
    let store = with_image(&test, &image, 3).await?;
    let (ledger, status) = crash(&test, &store, "plant-panic").await?;
    let entry = status
        .replay_crash
        .clone()
        .context("status names no entry")?
        .entry;
    drop_entry(&test, &store, &image.reference, status, &entry).await?;
    ledger.check(&store.client().await?).await?;
    Load::check_serves(&store, "later", 100).await
}

/// A single member applies an entry for ever, and a recovery drops it.
pub async fn slow_entry(test: TestContext) -> Result<()> {
    let image = images::faulty().await?;
    let store = with_image(&test, &image, 1).await?;
    let (ledger, _create) = load_and_plant(&store, "plant-spin").await?;
    let start = Instant::now();
    let is_named = |it: &_| has_reason(it, ConditionType::Ready, Reason::SlowEntry);
    let named = store
        .until("the entry is named", READY_TIMEOUT, is_named)
        .await?;
    test.measure_since("slow_entry_reported_seconds", start);
    let status = named.status.context("no status")?;
    let ready = get(&status.conditions, ConditionType::Ready).context("no condition")?;
    let entry = ready.message.split(' ').find(|word| word.contains('/'));
    let entry = entry.context("the message names no entry")?.to_owned();
    drop_entry(&test, &store, &image.reference, status, &entry).await?;
    ledger.check(&store.client().await?).await
}

/// Follows the runbook, after a mistake in the entry's name.
async fn drop_entry(
    test: &TestContext,
    store: &Store,
    image: &str,
    status: TaskStoreClusterStatus,
    entry: &str,
) -> Result<()> {
    let replicas = status.replicas;
    let claims = Vec::from_iter(status.members.into_iter().map(|it| it.pod)).join(", ");

    // The image stays faulty, so the store starts only if the entry is gone.
    let recover = async |entry: &str| {
        let cluster = small(&store.name, replicas.unsigned_abs());
        let recovery = format!("{{ fromClaims: [{claims}], stopBefore: {entry} }}");
        test.apply(&format!(
            "{cluster}  image: {image}\n  recovery: {recovery}\n"
        ))
        .await
    };
    test.kubectl(&["delete", "taskstorecluster", &store.name, KUBECTL_TIMEOUT])
        .await?;
    recover(&format!("another-{entry}")).await?;
    stalled(store, Reason::StopBeforeRejected).await?;
    let start = Instant::now();
    recover(entry).await?;
    store.ready(replicas, READY_TIMEOUT).await?;
    test.measure_since("stop_before_to_ready_seconds", start);
    Ok(())
}

/// A single member is OOM-killed, and survives the entry with a higher limit.
pub async fn more_memory(test: TestContext) -> Result<()> {
    let store = with_image(&test, &images::faulty().await?, 1).await?;
    let limit = |memory: &str| json!({"resources": {"limits": {"memory": memory}}}).to_string();
    store.patch(&limit("512Mi")).await?;
    store.rolled_out(1, READY_TIMEOUT).await?;
    let (ledger, _) = crash(&test, &store, "plant-memory-600").await?;
    let start = Instant::now();
    store.patch(&limit("1Gi")).await?;
    store.ready(1, READY_TIMEOUT).await?;
    test.measure_since("more_memory_to_ready_seconds", start);
    ledger.check(&store.client().await?).await
}

/// Runs a load, and then creates a task of this kind. Returns once status names its entry.
async fn crash(
    test: &TestContext,
    store: &Store,
    kind: &'static str,
) -> Result<(Ledger, TaskStoreClusterStatus)> {
    let (ledger, _create) = load_and_plant(store, kind).await?;
    let start = Instant::now();
    let status = stalled(store, Reason::ReplayCrashes).await?;
    test.measure_since(
        &format!("replay_crashes_of_{}_reported_seconds", status.replicas),
        start,
    );
    Ok((ledger, status))
}

async fn load_and_plant(
    store: &Store,
    kind: &'static str,
) -> Result<(Ledger, AbortOnDropHandle<()>)> {
    let load = Load::start(store, "load").await?;
    load.await_creates(100).await?;
    let (ledger, client) = (load.finish().await?, store.client().await?);
    // No member responds.
    let create = tokio::spawn(async move { drop(plant(&client, kind).await) });
    Ok((ledger, AbortOnDropHandle::new(create)))
}

async fn stalled(store: &Store, reason: Reason) -> Result<TaskStoreClusterStatus> {
    let is_stalled = |it: &_| has_reason(it, ConditionType::Stalled, reason);
    let found = store.until(reason.as_str(), READY_TIMEOUT, is_stalled);
    found.await?.status.context("no status")
}
