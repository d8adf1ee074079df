//! A log entry crashes every member. Status names it, and the runbook brings the store back with all earlier writes.

use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store, has_reason};
use crate::release::images;
use crate::tests::TestContext;
use crate::tests::support::fixtures::{plant, small, with_image};
use crate::tests::support::load::{Ledger, Load};
use anyhow::{Context, Result};
use crds::{ConditionType, Reason, TaskStoreClusterStatus};
use serde_json::json;
use std::time::Instant;
use tokio_util::task::AbortOnDropHandle;

/// Three members panic, and a recovery drops the entry.
pub async fn stop_before(test: TestContext) -> Result<()> {
    let image = images::faulty().await?;
    let store = with_image(&test, &image, 3).await?;
    let (ledger, status) = crash(&test, &store, "plant-panic").await?;
    let entry = status.replay_crash.context("status names no entry")?.entry;
    let claims = Vec::from_iter(status.members.into_iter().map(|it| it.pod)).join(", ");

    // The image stays faulty, so the store starts only if the entry is gone.
    let recover = async |entry: &str| {
        let (cluster, image) = (small(&store.name, 3), &image.reference);
        let recovery = format!("{{ fromClaims: [{claims}], stopBefore: {entry} }}");
        test.apply(&format!(
            "{cluster}  image: {image}\n  recovery: {recovery}\n"
        ))
        .await
    };
    test.kubectl(&["delete", "taskstorecluster", &store.name, KUBECTL_TIMEOUT])
        .await?;
    recover(&format!("another-{entry}")).await?;
    stalled(&store, Reason::StopBeforeRejected).await?;
    let start = Instant::now();
    recover(&entry).await?;
    store.ready(3, READY_TIMEOUT).await?;
    test.measure_since("stop_before_to_ready_seconds", start);
    ledger.check(&store.client().await?).await?;
    Load::check_serves(&store, "later", 100).await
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
    let load = Load::start(store, "load").await?;
    load.await_creates(100).await?;
    let ledger = load.finish().await?;
    let (client, start) = (store.client().await?, Instant::now());
    // No member survives to respond.
    let _create = AbortOnDropHandle::new(tokio::spawn(async move { plant(&client, kind).await }));
    let status = stalled(store, Reason::ReplayCrashes).await?;
    test.measure_since(
        &format!("replay_crashes_of_{}_reported_seconds", status.replicas),
        start,
    );
    Ok((ledger, status))
}

async fn stalled(store: &Store, reason: Reason) -> Result<TaskStoreClusterStatus> {
    let is_stalled = |it: &_| has_reason(it, ConditionType::Stalled, reason);
    let found = store.until(reason.as_str(), READY_TIMEOUT, is_stalled);
    found.await?.status.context("no status")
}
