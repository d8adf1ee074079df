//! Upgrades only the operator, from the last release. The members of that release must not notice.

use crate::build::baseline::LEVEL_9;
use crate::cluster::install;
use crate::cluster::store::{READY_TIMEOUT, Store};
use crate::release::images;
use crate::tests::TestContext;
use crate::tests::security::ca_rotation::containers;
use crate::tests::support::fixtures::small;
use crate::tests::support::history::History;
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use crds::TaskStoreCluster;
use std::collections::BTreeMap;

pub async fn moves_no_member(test: TestContext) -> Result<()> {
    let member = images::of_member(&LEVEL_9.binary().await?).await?;
    let operator = images::of_operator(&LEVEL_9.operator().await?).await?;
    test.cluster.load(&member.archive).await?;
    test.cluster.load(&operator.archive).await?;
    let earlier = format!(
        "image.tag={},member.image.tag={}",
        operator.tag(),
        member.tag()
    );
    let store = test.store("store").await?;
    let mut before = None;
    install::with_values(&test.cluster, &earlier, async {
        test.apply(&(small(&store.name, 3) + "  scheduling: { spread: Required }\n"))
            .await?;
        store.rolled_out(3, READY_TIMEOUT).await?;
        let load = Load::start(&store, "load").await?;
        load.await_creates(100).await?;
        let cluster = store.get().await?;
        ensure!(!has_images(&cluster), "the earlier operator does not run");
        let history = History::start(&store).await?;
        before = Some((cluster, containers(&store).await?, load, history));
        Ok(())
    })
    .await?;
    let (cluster, running, load, history) = before.context("the store was not created")?;

    store
        .until("the new operator's status", READY_TIMEOUT, has_images)
        .await?;
    load.await_creates(500).await?;
    load.finish().await?;
    let now = containers(&store).await?;
    ensure!(now == running, "{running:?} became {now:?}");
    unchanged(&cluster, &history)?;
    keeps_its_image(&store, &member.reference).await
}

/// Only the new operator records them.
fn has_images(cluster: &TaskStoreCluster) -> bool {
    let mut members = cluster.status.iter().flat_map(|status| &status.members);
    members.any(|member| member.image.is_some())
}

/// No status since `before` has an operation, or another state of one of its conditions.
fn unchanged(before: &TaskStoreCluster, history: &History) -> Result<()> {
    let conditions = |cluster: &TaskStoreCluster| {
        let all = cluster.status.iter().flat_map(|status| &status.conditions);
        BTreeMap::from_iter(
            all.map(|it| (it.type_.clone(), format!("{} {}", it.status, it.reason))),
        )
    };
    for (_, cluster) in history.clusters.all() {
        let now = conditions(&cluster);
        for (kind, was) in conditions(before) {
            ensure!(now.get(&kind) == Some(&was), "{kind} was {was}: {now:?}");
        }
        let operation = cluster.status.and_then(|status| status.operation);
        ensure!(operation.is_none(), "it began {operation:?}");
    }
    Ok(())
}

/// A lost pod must not return with the operator's new default.
async fn keeps_its_image(store: &Store, image: &str) -> Result<()> {
    store.delete_pod(&store.leader().await?).await?;
    store.healed(3, READY_TIMEOUT).await?;
    for pod in store.pods().await? {
        let runs = crate::tests::lifecycle::rollout::image_in(&pod);
        ensure!(runs == Some(image), "a member runs {runs:?}");
    }
    Ok(())
}
