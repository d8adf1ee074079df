//! The operator's Secrets and CA ConfigMap are deleted. All are recreated, including the CA key, and clients notice
//! nothing.

use crate::cluster::store::{READY_LIMIT, Store, kill_operator};
use crate::tests::Story;
use crate::tests::support::fixtures::loaded;
use anyhow::{Result, ensure};
use crds::names::{self, label};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const ASK_AGAIN: Duration = Duration::from_millis(500);
/// A kubelet updates mounted Secrets within 90 s, and a member looks at them every 10 s. Until then, members do
/// not trust the operator's new certificate.
const LOADED_LIMIT: Duration = Duration::from_mins(4);

pub async fn certificates(story: Story) -> Result<()> {
    let (store, load) = loaded(&story, 3).await?;
    let made = made(&story, &store).await?;
    let ca = format!("secret/{}", names::ca_secret(&store.name));
    ensure!(
        made.len() >= 6 && made.contains(&ca),
        "only {made:?} was made"
    );
    let start = Instant::now();
    delete(&story, &made).await?;
    while self::made(&story, &store).await? != made {
        ensure!(start.elapsed() < READY_LIMIT, "not all of {made:?} is back");
        tokio::time::sleep(ASK_AGAIN).await;
    }
    let seconds = start.elapsed().as_secs_f64();
    story.figures.add("deleted_to_back_seconds", seconds);
    load.goes_on(100).await?;

    // The next operator has never seen the key.
    delete(&story, &[ca].into()).await?;
    kill_operator(&story.cluster, &store.kube).await?;
    let lost = store.leader().await?;
    store.delete_pod(&lost).await?;
    let follows = "a new CA follows";
    store
        .until(follows, READY_LIMIT, |cluster| {
            let tls = cluster
                .status
                .as_ref()
                .and_then(|status| status.tls.as_ref());
            tls.is_some_and(|tls| tls.rotation.is_some())
        })
        .await?;
    store.pod_ready(&lost, READY_LIMIT).await?;
    load.goes_on(100).await?;
    store.healed(3, LOADED_LIMIT).await?;
    load.goes_on(100).await?;
    load.finish().await.map(drop)
}

/// Returns the names of the store's Secrets and ConfigMaps.
async fn made(story: &Story, store: &Store) -> Result<BTreeSet<String>> {
    let ours = format!("--selector={}={}", label::CLUSTER, store.name);
    let found = ["get", "secrets,configmaps", &ours, "--output=name"];
    let found = story.kubectl(&found).await?;
    Ok(found.lines().map(str::to_owned).collect())
}

async fn delete(story: &Story, objects: &BTreeSet<String>) -> Result<()> {
    let names = objects.iter().map(String::as_str);
    let delete: Vec<&str> = ["delete"].into_iter().chain(names).collect();
    story.kubectl(&delete).await.map(drop)
}
