//! Members with different states are reported, and members of different versions are not.

use crate::build::baseline;
use crate::cluster::metrics;
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store, has_reason};
use crate::release::images::{self, Image};
use crate::tests::TestContext;
use crate::tests::lifecycle::rollout::image_in;
use crate::tests::support::fixtures::{plant, with_image};
use crate::tests::support::history::History;
use crate::tests::support::load::Load;
use crate::tests::support::poll::poll;
use anyhow::{Context, Result, ensure};
use crds::conditions::is_true;
use crds::{ConditionType, Reason, TaskStoreCluster};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const REPORTED_WITHIN: Duration = Duration::from_mins(5);

fn is_diverged(cluster: &TaskStoreCluster) -> bool {
    has_reason(cluster, ConditionType::Diverged, Reason::StatesDiffer)
}

/// One follower applies a create differently, under load. The runbook's replacement ends the alarm.
pub async fn planted(test: TestContext) -> Result<()> {
    let store = with_image(&test, &images::faulty().await?, 3).await?;
    let load = Load::start(&store, "load").await?;
    let leader = store.leader().await?;
    let members = store.get().await?.status.context("no status")?.members;
    let odd = members.iter().find(|member| member.pod != leader);
    let odd = odd.context("there is no follower")?;
    let history = History::start(&store).await?;
    let start = Instant::now();
    plant(
        &store.client().await?,
        &format!("plant-difference-{}", odd.id.number()),
    )
    .await?;
    let found = store
        .until("Diverged", REPORTED_WITHIN, is_diverged)
        .await?;
    test.measure_since("divergence_reported_seconds", start);

    let divergence = found.status.and_then(|status| status.divergence);
    let sides = divergence.context("status names no sides")?.sides;
    let sides = BTreeSet::from_iter(sides.into_iter().map(|side| side.members));
    let others = members.iter().map(|it| it.id).filter(|id| *id != odd.id);
    let expected = BTreeSet::from([others.collect(), [odd.id].into()]);
    ensure!(sides == expected, "the sides are {sides:?}");
    load.await_creates(100).await?;
    load.finish().await?;
    for (_, cluster) in history.clusters.all() {
        let conditions = cluster.status.unwrap_or_default().conditions;
        let has = |kind| is_true(&conditions, kind);
        ensure!(
            has(ConditionType::Ready)
                && !has(ConditionType::Stalled)
                && !has(ConditionType::Reconciling),
            "GitOps tools would wait: {conditions:?}"
        );
    }

    let prepare = json!({"fenced": [odd.id], "replacement": {"after": "10s", "maxPerHour": 10}});
    store.patch(&prepare.to_string()).await?;
    let is_fenced = |it: &_| has_reason(it, ConditionType::Degraded, Reason::MemberFenced);
    store.until("the fence", READY_TIMEOUT, is_fenced).await?;
    let (claim, pod) = (format!("pvc/{}", odd.pod), format!("pod/{}", odd.pod));
    test.kubectl(&["delete", &claim, &pod, KUBECTL_TIMEOUT])
        .await?;
    let start = Instant::now();
    let cleared = store.until("the end of the alarm", REPORTED_WITHIN, |it| {
        !is_diverged(it)
    });
    let membership = cleared.await?.status.and_then(|status| status.membership);
    test.measure_since("divergence_cleared_seconds", start);
    ensure!(
        membership.is_some_and(|it| !it.contains(odd.id)),
        "the alarm ended before the member was replaced"
    );
    store.healed(3, READY_TIMEOUT).await.map(drop)
}

/// A rolling update under load, from the last release. It is paused once, so that the two versions are compared.
pub async fn none_in_an_upgrade(test: TestContext) -> Result<()> {
    let released = images::of_member(&baseline::binary().await?).await?;
    let current = images::product().await?.node;
    let store = with_image(&test, &released, 3).await?;
    let history = History::start(&store).await?;
    let load = Load::start(&store, "before").await?;
    load.await_creates(500).await?;
    store
        .patch(&json!({"image": current.reference}).to_string())
        .await?;
    poll("the first update", READY_TIMEOUT, || async {
        ensure!(updated(&store, &current).await? > 0, "no pod has the image");
        Ok(())
    })
    .await?;
    store.patch(r#"{"paused": true}"#).await?;
    load.await_creates(500).await?;
    load.finish().await?;
    compared_twice(&store).await?;
    ensure!(
        updated(&store, &current).await? < 3,
        "the pause came too late"
    );

    let load = Load::start(&store, "after").await?;
    store.patch(r#"{"paused": false}"#).await?;
    store.rolled_out(3, READY_TIMEOUT).await?;
    compared_twice(&store).await?;
    load.finish().await?;
    let alarm = history
        .clusters
        .all()
        .into_iter()
        .find(|(_, it)| is_diverged(it));
    ensure!(alarm.is_none(), "a false alarm: {alarm:?}");
    Ok(())
}

async fn updated(store: &Store, image: &Image) -> Result<usize> {
    let pods = store.pods().await?;
    let has_image = |pod: &&_| image_in(pod) == Some(&image.reference);
    Ok(pods.iter().filter(has_image).count())
}

/// Waits for as many comparisons of all voters as an alarm needs.
async fn compared_twice(store: &Store) -> Result<()> {
    let (namespace, name) = (&store.namespace, &store.name);
    let series = format!(
        "taskstore_operator_cluster_last_comparison_timestamp_seconds{{namespace=\"{namespace}\",\
         taskstore_dev_cluster=\"{name}\"}}"
    );
    let last = async || {
        let all = metrics::of_operator(store).await?;
        all.get(&series)
            .copied()
            .with_context(|| format!("no {series}"))
    };
    for _ in 0..2 {
        let before = last().await?;
        poll("a comparison", REPORTED_WITHIN, || async {
            ensure!(last().await? > before, "the last one was at {before}");
            Ok(())
        })
        .await?;
    }
    Ok(())
}
