//! Upgrades a cluster under load, with mixed versions serving together. A downgrade below the feature level must stop
//! at the first member.

use super::rollout::{image_in, roll, volumes};
use crate::cluster::store::{READY_TIMEOUT, has_reason};
use crate::release::images;
use crate::tests::TestContext;
use crate::tests::security::rbac::claim;
use crate::tests::support::availability::most_down;
use crate::tests::support::fixtures::loaded;
use crate::tests::support::history::History;
use anyhow::{Result, ensure};
use crds::status::Health;
use crds::{ConditionType, Reason, TaskStoreCluster};
use serde_json::json;
use std::time::Instant;
use taskstore_api::Pem;

/// The feature level increases only after the last member is upgraded. The old image then fails, and the new one
/// recovers.
pub async fn next_and_back(test: TestContext) -> Result<()> {
    let next = images::next_version().await?;
    test.cluster.load(&next.archive).await?;
    let (store, load) = loaded(&test, 3).await?;
    let has_level = |cluster: &TaskStoreCluster| level(cluster).is_some();
    let before = store
        .until("a feature level", READY_TIMEOUT, has_level)
        .await?;
    let leader = store.leader().await?;
    load.take_gap_ms();
    let to_next = json!({"image": next.reference, "featureLevel": level(&before).map(|it| it + 1)})
        .to_string();
    let seen = roll(&store, 3, &to_next).await?;
    let has_risen = |cluster: &TaskStoreCluster| level(cluster) > level(&before);
    store
        .until("a higher feature level", READY_TIMEOUT, has_risen)
        .await?;
    // Without access rules, no feature level requires a token.
    let ca = Pem::Text(store.ca_pem().await?);
    for client in store.client_of_each(&ca).await? {
        client.claim(claim(0)).await?;
    }
    let (measurements, gap) = (&test.measurements, load.take_gap_ms());
    measurements.add("next_version_seconds", seen.seconds);
    measurements.add("next_version_write_gap_ms", gap);
    seen.check_order(3, &leader)?;
    let is_early = |cluster: &TaskStoreCluster| {
        let status = cluster.status.as_ref();
        has_risen(cluster) && status.is_some_and(|status| status.operation.is_some())
    };
    let clusters = seen.history.clusters.all();
    ensure!(
        !clusters.iter().any(|(_, cluster)| is_early(cluster)),
        "the feature level rose before the last member was upgraded"
    );

    let history = History::start(&store).await?;
    store.patch(r#"{"image": null}"#).await?;
    let is_blocked = |cluster: &TaskStoreCluster| {
        has_reason(cluster, ConditionType::Progressing, Reason::MemberTooOld)
    };
    let blocked = store
        .until("a condition says why", READY_TIMEOUT, is_blocked)
        .await?;
    load.await_creates(100).await?;
    let is_older = |pod: &_| image_in(pod) != Some(next.reference.as_str());
    let older = store
        .pods()
        .await?
        .iter()
        .filter(|pod| is_older(pod))
        .count();
    ensure!(older == 1, "{older} members got the older image");
    let members = blocked.status.unwrap_or_default().members;
    let healths: Vec<Health> = members.iter().map(|member| member.health).collect();
    ensure!(
        healths.contains(&Health::TooOld)
            && members.iter().all(|member| member.lost_since.is_none()),
        "a member is marked lost, or none is marked too old: {members:?}"
    );

    let start = Instant::now();
    store.patch(&to_next).await?;
    store.rolled_out(3, READY_TIMEOUT).await?;
    measurements.add("older_version_fixed_seconds", start.elapsed().as_secs_f64());
    measurements.add("older_version_write_gap_ms", load.take_gap_ms());
    let after = store.get().await?;
    ensure!(
        volumes(&after) == volumes(&before) && has_risen(&after),
        "members, volumes or the feature level changed: {:?}",
        after.status
    );
    let down = most_down(&history, 3);
    ensure!(down == 1, "{down} members were down at once");
    load.finish().await.map(drop)
}

pub fn level(cluster: &TaskStoreCluster) -> Option<u32> {
    cluster.status.as_ref()?.feature_level
}
