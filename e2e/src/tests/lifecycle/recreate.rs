//! A cluster is deleted and recreated. Its volumes and CA are retained, and the new cluster adopts them once the user
//! resolves which volumes are its own. With `whenDeleted: Delete`, nothing is retained.

use crate::cluster::store::{KUBECTL_LIMIT, READY_LIMIT, Store, says};
use crate::tests::Story;
use crate::tests::support::fixtures::{loaded, small};
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use crds::names::{self, label};
use crds::{ConditionType, Reason, TaskStoreCluster};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const ASK_AGAIN: Duration = Duration::from_millis(500);

pub async fn delete_and_create(story: Story) -> Result<()> {
    let (store, load) = loaded(&story, 3).await?;
    let ledger = load.finish().await?;
    let identity = |cluster: crds::TaskStoreCluster| {
        let identity = cluster.status?.identity?;
        Some((identity.cluster_id, identity.incarnation))
    };
    let before = identity(store.get().await?).context("no identity")?;
    let volumes = ["get", "persistentvolumeclaims", "-o", "name"];
    let volumes = story.kubectl(&volumes).await?;
    let ca = format!("secret/{}", names::ca_secret(&store.name));
    let kept = volumes.lines().chain([ca.as_str()]).map(str::to_owned);

    let start = Instant::now();
    deleted(&story, &store.name, kept.collect()).await?;
    let seconds = start.elapsed().as_secs_f64();
    story.figures.add("delete_seconds", seconds);

    let stranger = left_by_another(&story, &store.name).await?;
    story.apply(&small(&store.name, 3)).await?;
    let asks = |cluster: &TaskStoreCluster| {
        says(cluster, ConditionType::Progressing, Reason::AdoptionBlocked)
    };
    let asked = "a condition asks which volumes are meant";
    let asked = store.until(asked, READY_LIMIT, asks).await?;
    ensure!(
        identity(asked).is_none() && store.pods().await?.is_empty(),
        "the cluster did not wait for its user's answer"
    );
    let start = Instant::now();
    let retired = format!("{}=true", label::RETIRED);
    story.kubectl(&["label", &stranger, &retired]).await?;
    let adopted = store.ready(3, READY_LIMIT).await?;
    let seconds = start.elapsed().as_secs_f64();
    story.figures.add("adoption_to_ready_seconds", seconds);
    ensure!(
        identity(adopted).as_ref() == Some(&before),
        "the new cluster is not the old one"
    );
    ledger
        .check(&store.client().await?)
        .await
        .with_context(|| format!("{} tasks of before the deletion", ledger.tasks()))?;
    story.kubectl(&["delete", &stranger]).await?;
    let load = Load::start(&store, "later").await?;
    load.goes_on(100).await?;
    load.finish().await?;
    store
        .patch(r#"{"storage": {"whenDeleted": "Delete"}}"#)
        .await?;
    store.ready(3, READY_LIMIT).await?;
    deleted(&story, &store.name, BTreeSet::new()).await
}

/// Creates a volume that belongs to another store but has this cluster's name.
async fn left_by_another(story: &Story, name: &str) -> Result<String> {
    let other = Store::open(&story.cluster, &story.namespace, "other").await?;
    story.apply(&small(&other.name, 1)).await?;
    other.ready(1, READY_LIMIT).await?;
    let selector = format!("--selector={}={}", label::CLUSTER, other.name);
    let volume = ["get", "persistentvolumeclaims", &selector, "-o=name"];
    let volume = story.kubectl(&volume).await?.trim().to_owned();
    let ca = format!("secret/{}", names::ca_secret(&other.name));
    deleted(story, &other.name, [volume.clone(), ca].into()).await?;
    let renamed = format!("{}={name}", label::CLUSTER);
    let rename = ["label", "--overwrite", &volume, &renamed];
    story.kubectl(&rename).await?;
    Ok(volume)
}

/// Deletes a cluster, and waits until only `kept` is left of everything that carries its name.
async fn deleted(story: &Story, name: &str, kept: BTreeSet<String>) -> Result<()> {
    let kinds = ["api-resources", "--namespaced", "--verbs=list", "-o=name"];
    let kinds = story.cluster.kubectl(&kinds).await?;
    let kinds = kinds.split_whitespace().collect::<Vec<_>>().join(",");
    let selector = format!("--selector={}={name}", label::CLUSTER);
    let left = ["get", &kinds, &selector, "-o=name"];

    let delete = ["delete", "taskstorecluster", name, KUBECTL_LIMIT];
    story.kubectl(&delete).await?;
    let start = Instant::now();
    loop {
        let left = story.kubectl(&left).await?;
        let left: BTreeSet<String> = left.lines().map(str::to_owned).collect();
        if left == kept {
            return Ok(());
        }
        ensure!(
            left.is_superset(&kept) && start.elapsed() < READY_LIMIT,
            "of the deleted cluster {left:?} is left, and not {kept:?}"
        );
        tokio::time::sleep(ASK_AGAIN).await;
    }
}
