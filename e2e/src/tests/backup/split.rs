//! A split under load: one of three namespaces moves to a new store, and the other two notice nothing.

use super::takeover::{HOST, apply, promote, spec, wait};
use crate::cluster::bucket;
use crate::cluster::store::{READY_TIMEOUT, Store, has_reason};
use crate::tests::TestContext;
use crate::tests::support::load::Load;
use anyhow::{Context, Result, bail, ensure};
use crds::split::{Ownership, SplitPhase};
use crds::{ConditionType, Reason, TaskStoreCluster};
use load::queue::Queue;
use serde_json::json;
use std::time::{Duration, Instant};
use taskstore_api::{CallError, Endpoints, Pem, TaskStoreClient, Trust, v1};

const MOVING: &str = "eu-orders";
const PATTERN: &str = "eu-*";
const STAYING: [&str; 2] = ["billing", "mail"];
/// Only an outage is this long, even on a slow machine. The held drain catches shorter pauses.
const GAP_MS_MAX: f64 = 60_000.0;

pub async fn under_load(test: TestContext) -> Result<()> {
    let old = create_primary(&test).await?;
    // The drain lasts until this task is completed, so the test can look at it for as long as it needs.
    let blocker = queue(old.client().await?, MOVING, "blocker");
    let running = create_and_claim(&blocker).await?;
    ensure!(running.len() == 1, "claimed {running:?}");

    let new = create_split(&test, &old, "new", PATTERN, "Never").await?;
    wait(&test, &new, "--for=condition=TakeoverReady").await?;
    new.copy_token(&old).await?;
    let moving = Load::start_at(&old, &both(&old, &new).await?, MOVING).await?;
    let mut staying = Vec::new();
    for namespace in STAYING {
        staying.push(Load::start(&old, namespace).await?);
    }
    await_creates(&moving, &staying).await?;
    for load in staying.iter().chain([&moving]) {
        load.take_gap_ms();
    }

    promote(&test, &new, "Switchover").await?;
    await_phase(&old, SplitPhase::Draining).await?;
    await_creates(&moving, &staying).await?;
    check_only_moving_claims_pause(&old).await?;
    blocker.complete(running, |_| "done".into()).await?;

    wait(&test, &new, "--for=jsonpath={.status.phase}=Completed").await?;
    await_creates(&moving, &staying).await?;
    test.measure("split_write_gap_ms", moving.take_gap_ms());
    for load in staying {
        let gap = load.take_gap_ms();
        test.measure("split_staying_write_gap_ms", gap);
        ensure!(
            gap < GAP_MS_MAX,
            "a namespace that stays paused for {gap} ms"
        );
        // This also fails if any call has failed.
        load.finish().await?;
    }
    let ledger = moving.finish().await?;

    let ownership = check_owners(&old, &new).await?;
    check_invalid_splits_change_nothing(&test, &old, &ownership).await?;
    delete_old_copy(&old).await?;
    ledger.check(&new.client().await?).await
}

async fn create_primary(test: &TestContext) -> Result<Store> {
    bucket::make().await?;
    bucket::secret(&test.cluster, &test.namespace).await?;
    let store = apply(test, "TaskStoreCluster", "old", spec(test)?).await?;
    store.ready(3, READY_TIMEOUT).await?;
    await_takeover_ready(&store, Reason::TakeoverAllowed).await?;
    Ok(store)
}

async fn create_split(
    test: &TestContext,
    primary: &Store,
    name: &str,
    pattern: &str,
    promote: &str,
) -> Result<Store> {
    let spec = spec(test)?;
    let follow = json!({
        "destination": spec["backup"]["destination"],
        "clusterId": cluster_id(primary).await?,
        "namespaces": [pattern],
        "promote": promote,
        "drain": "30m",
    });
    let restore = json!({"source": {"follow": follow}, "cluster": {"name": name, "spec": spec}});
    apply(test, "TaskStoreRestore", name, restore).await
}

async fn cluster_id(store: &Store) -> Result<String> {
    let identity = store.get().await?.status.and_then(|status| status.identity);
    Ok(identity.context("no identity")?.cluster_id)
}

async fn both(old: &Store, new: &Store) -> Result<Endpoints> {
    let mut addresses = Vec::new();
    for store in [old, new] {
        addresses.extend(store.endpoints().await?.addresses.pop());
    }
    let trust = Trust::Tls {
        ca: Pem::Text(old.ca_pem().await? + &new.ca_pem().await?),
        server_name: Some(HOST.to_owned()),
        identity: None,
    };
    Ok(Endpoints { addresses, trust })
}

async fn await_takeover_ready(store: &Store, reason: Reason) -> Result<()> {
    let what = format!("{} is {reason}", store.name);
    let is_met =
        |cluster: &TaskStoreCluster| has_reason(cluster, ConditionType::TakeoverReady, reason);
    store.until(&what, READY_TIMEOUT, is_met).await.map(drop)
}

async fn await_ownership(
    store: &Store,
    what: &str,
    is_met: impl Fn(&Ownership) -> bool,
) -> Result<Ownership> {
    let ownership = |cluster: &TaskStoreCluster| cluster.status.as_ref()?.namespaces.clone();
    let is_met = |cluster: &TaskStoreCluster| ownership(cluster).is_some_and(|it| is_met(&it));
    let cluster = store.until(what, READY_TIMEOUT, is_met).await?;
    ownership(&cluster).context("the condition just held")
}

async fn await_phase(old: &Store, phase: SplitPhase) -> Result<Ownership> {
    let is_met = |ownership: &Ownership| ownership.splits.iter().any(|it| it.phase == phase);
    await_ownership(old, &format!("the split is {phase:?}"), is_met).await
}

async fn await_creates(moving: &Load, staying: &[Load]) -> Result<()> {
    for load in staying.iter().chain([moving]) {
        load.await_creates(100).await?;
    }
    Ok(())
}

fn queue(client: TaskStoreClient, namespace: &str, name: &str) -> Queue {
    Queue {
        client: client.with_deadline(READY_TIMEOUT),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    }
}

/// Creates a task and claims without waiting. The lease outlasts the test.
async fn create_and_claim(queue: &Queue) -> Result<Vec<v1::ClaimedTask>> {
    let task = v1::NewTask {
        lease_ms: 3_600_000,
        ..Default::default()
    };
    queue.create(vec![task]).await?;
    queue.claim(v1::ClaimRequest::default()).await
}

/// The claimed tasks keep running, which must not delay the seal either.
async fn check_only_moving_claims_pause(old: &Store) -> Result<()> {
    for namespace in STAYING.into_iter().chain([MOVING]) {
        let claimed = create_and_claim(&queue(old.client().await?, namespace, "probe")).await?;
        ensure!(
            claimed.is_empty() == (namespace == MOVING),
            "during the drain, a claim in {namespace} returned {claimed:?}"
        );
    }
    Ok(())
}

/// Returns the old store's `status.namespaces`.
async fn check_owners(old: &Store, new: &Store) -> Result<Ownership> {
    let ownership = await_phase(old, SplitPhase::Moved).await?;
    let successor = cluster_id(new).await?;
    ensure!(
        matches!(&ownership.splits[..], [split] if split.namespaces == [PATTERN]
            && split.successor == successor && split.seal_index.is_some() && split.undeleted == [MOVING]),
        "{ownership:?}"
    );
    let status = old
        .ready(3, READY_TIMEOUT)
        .await?
        .status
        .unwrap_or_default();
    ensure!(
        status.successor.is_none(),
        "the old store is reported as sealed"
    );

    await_ownership(new, "the new store's namespaces", |it| {
        it.owned == [PATTERN]
    })
    .await?;
    let status = new
        .ready(3, READY_TIMEOUT)
        .await?
        .status
        .unwrap_or_default();
    let restored = status.restored.context("nothing was restored")?;
    ensure!(restored.lossless, "{restored:?}");

    for (store, namespace) in [(old, MOVING), (new, STAYING[0]), (new, "default")] {
        check_rejects(store, namespace).await?;
    }
    Ok(ownership)
}

async fn check_rejects(store: &Store, namespace: &str) -> Result<()> {
    // The client retries the rejection until its deadline, so that is short. A call that times out is repeated.
    let client = store.client().await?.with_deadline(Duration::from_secs(2));
    let create = v1::CreateRequest {
        namespace: namespace.to_owned(),
        queue: "stray".to_owned(),
        task: Some(v1::NewTask::default()),
    };
    let (name, start) = (&store.name, Instant::now());
    while let Err(error) = client.create(create.clone()).await {
        if error.reason() == "WRONG_INCARNATION" {
            return Ok(());
        }
        ensure!(
            start.elapsed() < READY_TIMEOUT,
            "{name} does not reject {namespace}: {error}"
        );
    }
    bail!("{name} accepted a task in {namespace}")
}

async fn check_invalid_splits_change_nothing(
    test: &TestContext,
    old: &Store,
    before: &Ownership,
) -> Result<()> {
    let typo = create_split(test, old, "typo", "biling", "Switchover").await?;
    let again = create_split(test, old, "again", MOVING, "Switchover").await?;
    await_takeover_ready(&typo, Reason::NamespaceNotFound).await?;
    await_takeover_ready(&again, Reason::NamespaceMoved).await?;
    wait(test, &again, "--for=jsonpath={.status.phase}=Failed").await?;
    let after = old.get().await?.status.and_then(|status| status.namespaces);
    ensure!(after.as_ref() == Some(before), "{after:?}");
    Ok(())
}

async fn delete_old_copy(old: &Store) -> Result<()> {
    let client = old.client().await?.with_deadline(READY_TIMEOUT);
    let delete = |namespace: &str| {
        let namespace = namespace.to_owned();
        client.call(v1::DeleteNamespaceRequest { namespace })
    };
    let in_use = delete(STAYING[0]).await.err();
    ensure!(
        in_use.as_ref().map(CallError::reason) == Some("WRONG_STATE"),
        "deleting a namespace that stays: {in_use:?}"
    );
    while !delete(MOVING).await?.done {}
    let is_deleted =
        |ownership: &Ownership| ownership.splits.iter().all(|it| it.undeleted.is_empty());
    await_ownership(old, "the old copy is deleted", is_deleted).await?;
    check_rejects(old, MOVING).await
}
