//! An in-place restore while old members keep running behind a partition. A partitioned minority can neither serve nor
//! rejoin. A partitioned quorum serves its side, but no client that has seen the new incarnation.

use super::in_place::order;
use super::restore::{ended_well, kept, ordered, shipped, shipped_past};
use super::s3::by_hand;
use crate::cluster::local;
use crate::cluster::store::{KUBECTL_LIMIT, READY_LIMIT, Store};
use crate::tests::Story;
use crate::tests::recovery::partition::Island;
use crate::tests::recovery::quorum_loss::{
    Before, Survivor, accept, check_held, check_history, create,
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
enum CutOff {
    Minority,
    Majority,
}

pub async fn minority(story: Story) -> Result<()> {
    gone_back(&story, CutOff::Minority).await
}

pub async fn majority(story: Story) -> Result<()> {
    gone_back(&story, CutOff::Majority).await
}

async fn gone_back(story: &Story, who: CutOff) -> Result<()> {
    let (store, load) = kept(story).await?;
    by_hand(&store, "second").await?;
    let mut before = Before::with(store, load, Survivor::Follower).await?;
    if who == CutOff::Minority {
        before.lost.truncate(1);
    }
    let was = shipped(&before.store, &before.client).await?;
    offline::compares(story, &was).await?;
    if who == CutOff::Majority {
        before.hand_over_to_lost().await?;
    }
    let island = Island::of(&before.store, &before.lost).await?;
    let load = Load::start(&before.store, "meanwhile").await?;
    load.goes_on(50).await?;
    local::cut(&island.nodes).await?;
    let outcome = beside(story, &before, &was, &island, load, who).await;
    island.mend().await?;
    outcome?;
    check_history(&before.store, &before.lost).await
}

async fn beside(
    story: &Story,
    before: &Before,
    was: &Identity,
    island: &Island,
    load: Load,
    who: CutOff,
) -> Result<()> {
    let Before { store, client, .. } = before;
    // Until Kubernetes notices the partition, it schedules new pods onto unreachable nodes.
    for node in &island.nodes {
        let name = format!("node/{}", node.name);
        let unheard = [
            "wait",
            "--for=condition=Ready=Unknown",
            &name,
            KUBECTL_LIMIT,
        ];
        story.cluster.kubectl(&unheard).await?;
    }
    // A cluster without quorum cannot take a safety backup.
    let mut order = order(story, "back", was, was, who == CutOff::Minority)?;
    match who {
        CutOff::Minority => {
            island.serves_nobody().await?;
            // One of the remaining members ships the log up to this moment.
            let moment = Timestamp::now();
            shipped_past(store, moment).await?;
            order += &format!("  upto: {{ time: \"{moment:.0}\" }}\n");
        }
        CutOff::Majority => island.serves().await.map(drop)?,
    }
    story.apply(&order).await?;
    waits_for_word(story, store, was).await?;
    accept(store, &before.lost).await?;
    let restored = ended_well(&ordered(story, "back", &order).await?)?;
    create(client, "after").await?;
    store.ready(3, READY_LIMIT).await?;
    let ledger = before.ledger.check(client).await;
    ledger.context("after the restore")?;
    let meanwhile = load.stop().await;
    let kept = meanwhile.check_until(client, restored.restored_to.0).await;
    kept.context("the load that ran when the members were partitioned")?;
    check_held(client, &before.held).await?;
    offline::agrees(story, was, &restored).await?;
    match who {
        CutOff::Minority => island.serves_nobody().await,
        CutOff::Majority => island.is_outlived(client).await,
    }
}

/// The partitioned pods cannot be confirmed as stopped, so the restore must wait for `acceptUnconfirmed`.
async fn waits_for_word(story: &Story, store: &Store, was: &Identity) -> Result<()> {
    let restores: Api<TaskStoreRestore> = Api::namespaced(store.kube.clone(), &story.namespace);
    let waits = |found: Option<&TaskStoreRestore>| {
        let status = found.and_then(|found| found.status.as_ref());
        let words = status.and_then(|status| status.message.as_deref());
        words.is_some_and(|words| words.contains("spec.recovery.acceptUnconfirmed"))
    };
    let waiting = await_condition(restores, "back", waits);
    let found = timeout(READY_LIMIT, waiting).await;
    found.context("the restore never waits for the user to accept the unconfirmed pods")??;
    let is = store.get().await?.status.and_then(|status| status.identity);
    ensure!(
        is.as_ref() == Some(was),
        "the restore went on before the user accepted"
    );
    Ok(())
}
