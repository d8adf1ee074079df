//! An in-place restore while old members keep running behind a partition. A partitioned minority can neither serve nor
//! rejoin. A partitioned quorum serves its side, but no client that has seen the new incarnation.

use super::in_place::restore_manifest;
use super::restore::{
    apply_restore, await_shipped, await_shipped_past, expect_completed, with_backups,
};
use super::s3::take_backup;
use crate::cluster::local;
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store};
use crate::tests::TestContext;
use crate::tests::recovery::partition::Partition;
use crate::tests::recovery::quorum_loss::{
    BeforeLoss, Survivor, accept, check_held, check_lost_members_stay_out, create,
};
use crate::tests::support::load::Load;
use crate::tests::support::offline;
use anyhow::{Context, Result, ensure};
use crds::TaskStoreRestore;
use crds::status::Identity;
use jiff::Timestamp;
use kube::api::Api;
use kube::runtime::wait::await_condition;
use tokio::time::timeout;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Partitioned {
    Minority,
    Majority,
}

pub async fn minority(test: TestContext) -> Result<()> {
    run(&test, Partitioned::Minority).await
}

pub async fn majority(test: TestContext) -> Result<()> {
    run(&test, Partitioned::Majority).await
}

async fn run(test: &TestContext, who: Partitioned) -> Result<()> {
    let (store, load) = with_backups(test).await?;
    take_backup(&store, "second").await?;
    let mut before = BeforeLoss::with(store, load, Survivor::Follower).await?;
    if who == Partitioned::Minority {
        before.lost.truncate(1);
    }
    let was = await_shipped(&before.store, &before.client).await?;
    offline::check_log_replay(test, &was).await?;
    if who == Partitioned::Majority {
        before.transfer_leadership_to_lost().await?;
    }
    let partition = Partition::of(&before.store, &before.lost).await?;
    let load = Load::start(&before.store, "meanwhile").await?;
    load.await_creates(50).await?;
    local::cut(&partition.nodes).await?;
    let outcome = restore_during_partition(test, &before, &was, &partition, load, who).await;
    partition.heal().await?;
    outcome?;
    check_lost_members_stay_out(&before.store, &before.lost).await
}

async fn restore_during_partition(
    test: &TestContext,
    before: &BeforeLoss,
    was: &Identity,
    partition: &Partition,
    load: Load,
    who: Partitioned,
) -> Result<()> {
    let BeforeLoss { store, client, .. } = before;
    // Until Kubernetes notices the partition, it schedules new pods onto unreachable nodes.
    for node in &partition.nodes {
        let name = format!("node/{}", node.name);
        let unheard = [
            "wait",
            "--for=condition=Ready=Unknown",
            &name,
            KUBECTL_TIMEOUT,
        ];
        test.cluster.kubectl(&unheard).await?;
    }
    // A cluster without quorum cannot take a safety backup.
    let mut yaml = restore_manifest(test, "back", was, was, who == Partitioned::Minority)?;
    match who {
        Partitioned::Minority => {
            partition.check_unavailable().await?;
            // One of the remaining members ships the log up to this moment.
            let moment = Timestamp::now();
            await_shipped_past(store, moment).await?;
            yaml += &format!("  upto: {{ time: \"{moment:.0}\" }}\n");
        }
        Partitioned::Majority => partition.serves().await.map(drop)?,
    }
    test.apply(&yaml).await?;
    check_waits_for_confirmation(test, store, was).await?;
    accept(store, &before.lost).await?;
    let restored = expect_completed(&apply_restore(test, "back", &yaml).await?)?;
    create(client, "after").await?;
    store.ready(3, READY_TIMEOUT).await?;
    let ledger = before.ledger.check(client).await;
    ledger.context("after the restore")?;
    let meanwhile = load.stop().await;
    let kept = meanwhile.check_until(client, restored.restored_to.0).await;
    kept.context("the load that ran when the members were partitioned")?;
    check_held(client, &before.held).await?;
    offline::check_same_state(test, was, &restored).await?;
    match who {
        Partitioned::Minority => partition.check_unavailable().await,
        Partitioned::Majority => partition.check_fenced_off(client).await,
    }
}

/// The partitioned pods cannot be confirmed as stopped, so the restore must wait for `acceptUnconfirmed`.
async fn check_waits_for_confirmation(
    test: &TestContext,
    store: &Store,
    was: &Identity,
) -> Result<()> {
    let restores: Api<TaskStoreRestore> = Api::namespaced(store.kube.clone(), &test.namespace);
    let waits = |found: Option<&TaskStoreRestore>| {
        let status = found.and_then(|found| found.status.as_ref());
        let words = status.and_then(|status| status.message.as_deref());
        words.is_some_and(|words| words.contains("spec.recovery.acceptUnconfirmed"))
    };
    let waiting = await_condition(restores, "back", waits);
    let found = timeout(READY_TIMEOUT, waiting).await;
    found.context("the restore never waits for the user to accept the unconfirmed pods")??;
    let is = store.get().await?.status.and_then(|status| status.identity);
    ensure!(
        is.as_ref() == Some(was),
        "the restore went on before the user accepted"
    );
    Ok(())
}
