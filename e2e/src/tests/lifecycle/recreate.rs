//! A cluster is deleted and recreated. Its volumes and CA are retained, and the new cluster adopts them once the user
//! resolves which volumes are its own. With `whenDeleted: Delete`, nothing is retained.

use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, has_reason};
use crate::tests::TestContext;
use crate::tests::support::fixtures::{loaded, small};
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use crds::names::{self, label};
use crds::{ConditionType, Reason, TaskStoreCluster};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub async fn delete_and_create(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let ledger = load.finish().await?;
    let identity = |cluster: crds::TaskStoreCluster| {
        let identity = cluster.status?.identity?;
        Some((identity.cluster_id, identity.incarnation))
    };
    let before = identity(store.get().await?).context("no identity")?;
    let volumes = ["get", "persistentvolumeclaims", "-o", "name"];
    let volumes = test.kubectl(&volumes).await?;
    let kept = volumes
        .lines()
        .map(str::to_owned)
        .chain(retained_secrets(&store.name));

    let start = Instant::now();
    deleted(&test, &store.name, kept.collect()).await?;
    test.measure_since("delete_seconds", start);

    let stranger = left_by_another(&test, &store.name).await?;
    test.apply(&small(&store.name, 3)).await?;
    let asks = |cluster: &TaskStoreCluster| {
        has_reason(cluster, ConditionType::Progressing, Reason::AdoptionBlocked)
    };
    let asked = "a condition asks which volumes are meant";
    let asked = store.until(asked, READY_TIMEOUT, asks).await?;
    ensure!(
        identity(asked).is_none() && store.pods().await?.is_empty(),
        "the cluster did not wait for its user's answer"
    );
    let start = Instant::now();
    let retired = format!("{}=true", label::RETIRED);
    test.kubectl(&["label", &stranger, &retired]).await?;
    let adopted = store.ready(3, READY_TIMEOUT).await?;
    test.measure_since("adoption_to_ready_seconds", start);
    ensure!(
        identity(adopted).as_ref() == Some(&before),
        "the new cluster is not the old one"
    );
    ledger
        .check(&store.client().await?)
        .await
        .with_context(|| format!("{} tasks of before the deletion", ledger.tasks()))?;
    test.kubectl(&["delete", &stranger]).await?;
    Load::check_serves(&store, "later", 100).await?;
    store
        .patch(r#"{"storage": {"whenDeleted": "Delete"}}"#)
        .await?;
    store.ready(3, READY_TIMEOUT).await?;
    deleted(&test, &store.name, BTreeSet::new()).await
}

fn retained_secrets(store: &str) -> [String; 2] {
    [names::ca_secret(store), names::credentials_secret(store)].map(|it| format!("secret/{it}"))
}

/// Creates a volume that belongs to another store but has this cluster's name.
async fn left_by_another(test: &TestContext, name: &str) -> Result<String> {
    let other = test.ready_store("other", 1).await?;
    let selector = format!("--selector={}={}", label::CLUSTER, other.name);
    let volume = ["get", "persistentvolumeclaims", &selector, "-o=name"];
    let volume = test.kubectl(&volume).await?.trim().to_owned();
    let kept = retained_secrets(&other.name)
        .into_iter()
        .chain([volume.clone()]);
    deleted(test, &other.name, kept.collect()).await?;
    let renamed = format!("{}={name}", label::CLUSTER);
    let rename = ["label", "--overwrite", &volume, &renamed];
    test.kubectl(&rename).await?;
    Ok(volume)
}

/// Deletes a cluster, and waits until only `kept` is left of everything that carries its name.
async fn deleted(test: &TestContext, name: &str, kept: BTreeSet<String>) -> Result<()> {
    let kinds = ["api-resources", "--namespaced", "--verbs=list", "-o=name"];
    let kinds = test.cluster.kubectl(&kinds).await?;
    let kinds = kinds.split_whitespace().collect::<Vec<_>>().join(",");
    let selector = format!("--selector={}={name}", label::CLUSTER);
    let left = ["get", &kinds, &selector, "-o=name"];

    let delete = ["delete", "taskstorecluster", name, KUBECTL_TIMEOUT];
    test.kubectl(&delete).await?;
    let start = Instant::now();
    loop {
        let left = test.kubectl(&left).await?;
        let left: BTreeSet<String> = left.lines().map(str::to_owned).collect();
        if left == kept {
            return Ok(());
        }
        ensure!(
            left.is_superset(&kept) && start.elapsed() < READY_TIMEOUT,
            "of the deleted cluster {left:?} is left, and not {kept:?}"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
