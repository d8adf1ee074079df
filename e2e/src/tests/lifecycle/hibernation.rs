//! A cluster hibernates and resumes with the same volumes and an identical state.

use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, has_reason};
use crate::tests::TestContext;
use crate::tests::operator::plugin::Plugin;
use crate::tests::support::fixtures::loaded;
use crate::tests::support::load::Load;
use anyhow::{Result, ensure};
use crds::{ConditionType, Reason};
use std::time::Instant;

pub async fn hibernate_and_wake(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let volumes = ["get", "persistentvolumeclaims", "-o", "name"];
    let kept = test.kubectl(&volumes).await?;
    load.finish().await?;
    let plugin = Plugin::of(&test).await?;
    let state = plugin.state(&store).await?;

    let start = Instant::now();
    store.patch(r#"{"hibernated": true}"#).await?;
    let gone = ["wait", "--for=delete", "pods", "--all", KUBECTL_TIMEOUT];
    test.kubectl(&gone).await?;
    test.measure_since("hibernate_seconds", start);
    store
        .until(
            "a condition reports the hibernation",
            READY_TIMEOUT,
            |cluster| has_reason(cluster, ConditionType::Progressing, Reason::Hibernated),
        )
        .await?;
    ensure!(
        test.kubectl(&volumes).await? == kept,
        "the volumes changed during the hibernation"
    );

    let start = Instant::now();
    store.patch(r#"{"hibernated": false}"#).await?;
    store.healed(3, READY_TIMEOUT).await?;
    test.measure_since("wake_seconds", start);
    ensure!(
        test.kubectl(&volumes).await? == kept,
        "the cluster woke up with other volumes"
    );
    let woken = plugin.state(&store).await?;
    ensure!(woken == state, "the state was {state} and is {woken}");
    Load::check_serves(&store, "after", 50).await
}
