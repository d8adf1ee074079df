//! Upgrades only the operator, from the last release. The members of that release must not notice, and an open store
//! closes only with its own rolling update.

use crate::build::baseline;
use crate::cluster::store::{READY_TIMEOUT, Store, active_operator, has_reason};
use crate::cluster::{install, metrics};
use crate::release::images::{self, Image};
use crate::tests::TestContext;
use crate::tests::security::ca_rotation::containers;
use crate::tests::security::rbac::{claim, expect_rejection};
use crate::tests::support::fixtures::small;
use crate::tests::support::history::History;
use crate::tests::support::load::Load;
use crate::tests::support::poll::poll;
use anyhow::{Context, Result, ensure};
use crds::{ConditionType, Reason, TaskStoreCluster};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use serde_json::json;
use std::collections::BTreeMap;

pub async fn moves_no_member(test: TestContext) -> Result<()> {
    let member = images::of_member(&baseline::binary().await?).await?;
    let operator = images::of_operator(&baseline::operator().await?).await?;
    test.cluster.load(&member.archive).await?;
    test.cluster.load(&operator.archive).await?;
    let values = format!(
        "image.tag={},member.image.tag={}",
        operator.tag(),
        member.tag()
    );
    let store = test.store("store").await?;
    let mut before = None;
    install::with_values(&test.cluster, &values, async {
        test.apply(&(small(&store.name, 3) + "  scheduling: { spread: Required }\n"))
            .await?;
        store.rolled_out(3, READY_TIMEOUT).await?;
        let load = Load::start(&store, "load").await?;
        load.await_creates(100).await?;
        until_reconciled_by(&store, &operator).await?;
        let cluster = store.get().await?;
        let history = History::start(&store).await?;
        before = Some((cluster, containers(&store).await?, load, history));
        Ok(())
    })
    .await?;
    let (cluster, running, load, history) = before.context("the store was not created")?;

    until_reconciled_by(&store, &images::product().await?.operator).await?;
    load.await_creates(500).await?;
    load.finish().await?;
    let now = containers(&store).await?;
    ensure!(now == running, "{running:?} became {now:?}");
    unchanged(&cluster, &history)?;
    keeps_its_image(&store, &member.reference).await?;
    closes_with_its_upgrade(&store).await
}

async fn closes_with_its_upgrade(store: &Store) -> Result<()> {
    let is_reported = |it: &_| has_reason(it, ConditionType::Degraded, Reason::StillOpen);
    store
        .until("the store is reported as open", READY_TIMEOUT, is_reported)
        .await?;
    let stranger = store.stranger().await?;
    stranger.claim(claim(0)).await?;
    let load = Load::start(store, "upgrade").await?;
    let image = images::product().await?.node.reference.clone();
    store.patch(&json!({"image": image}).to_string()).await?;
    let is_closed = |it: &_| has_reason(it, ConditionType::DefaultAccessReady, Reason::RulesCount);
    store
        .until("the store is closed", READY_TIMEOUT, is_closed)
        .await?;
    expect_rejection(&stranger, "TOKEN_MISSING").await?;
    load.await_creates(100).await?;
    load.finish().await.map(drop)
}

/// Waits until the active operator runs this image, and has metrics of the store.
async fn until_reconciled_by(store: &Store, image: &Image) -> Result<()> {
    let pods: Api<Pod> = Api::namespaced(store.kube.clone(), install::NAMESPACE);
    let label = format!("namespace=\"{}\"", store.namespace);
    poll("a reconcile", READY_TIMEOUT, || async {
        let active = active_operator(&store.kube, None).await?;
        let containers = pods
            .get(active.pod())
            .await?
            .spec
            .unwrap_or_default()
            .containers;
        let runs = Vec::from_iter(containers.into_iter().filter_map(|it| it.image));
        ensure!(
            runs.iter().any(|it| it.ends_with(image.tag())),
            "the operator runs {runs:?}"
        );
        let metrics = metrics::of_operator(store).await?;
        ensure!(
            metrics.keys().any(|name| name.contains(&label)),
            "no metric has {label}"
        );
        Ok(())
    })
    .await
}

/// No status since `before` has an operation, or another state of one of its conditions, except that it is open.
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
            let is_expected = |it: &String| *it == was || it == "True StillOpen";
            ensure!(
                now.get(&kind).is_some_and(is_expected),
                "{kind} was {was}: {now:?}"
            );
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
