//! The operator's Secrets and CA ConfigMap are deleted. All are recreated, including the CA key, and clients notice
//! nothing. The credentials Secret stays, because deleting it replaces the tokens.

use crate::cluster::store::{READY_TIMEOUT, Store, kill_operator};
use crate::tests::TestContext;
use crate::tests::support::fixtures::loaded;
use anyhow::{Result, ensure};
use crds::names::{self, label};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A kubelet updates mounted Secrets within 90 s, and a member looks at them every 10 s. Until then, members do
/// not trust the operator's new certificate.
const RELOAD_TIMEOUT: Duration = Duration::from_mins(4);

pub async fn recreated(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let managed_objects = managed_objects(&test, &store).await?;
    let ca = format!("secret/{}", names::ca_secret(&store.name));
    ensure!(
        managed_objects.len() >= 6 && managed_objects.contains(&ca),
        "only {managed_objects:?} was made"
    );
    let start = Instant::now();
    delete(&test, &managed_objects).await?;
    while self::managed_objects(&test, &store).await? != managed_objects {
        ensure!(
            start.elapsed() < READY_TIMEOUT,
            "not all of {managed_objects:?} is back"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    test.measure_since("deleted_to_back_seconds", start);
    load.await_creates(100).await?;

    // The next operator has never seen the key.
    delete(&test, &[ca].into()).await?;
    kill_operator(&test.cluster, &store.kube).await?;
    let lost = store.leader().await?;
    store.delete_pod(&lost).await?;
    let follows = "a new CA follows";
    store
        .until(follows, READY_TIMEOUT, |cluster| {
            let tls = cluster
                .status
                .as_ref()
                .and_then(|status| status.tls.as_ref());
            tls.is_some_and(|tls| tls.rotation.is_some())
        })
        .await?;
    store.pod_ready(&lost, READY_TIMEOUT).await?;
    load.await_creates(100).await?;
    store.healed(3, RELOAD_TIMEOUT).await?;
    load.await_creates(100).await?;
    load.finish().await.map(drop)
}

/// Returns the names of the store's Secrets and ConfigMaps.
async fn managed_objects(test: &TestContext, store: &Store) -> Result<BTreeSet<String>> {
    let ours = format!("--selector={}={}", label::CLUSTER, store.name);
    let found = ["get", "secrets,configmaps", &ours, "--output=name"];
    let found = test.kubectl(&found).await?;
    let credentials = names::credentials_secret(&store.name);
    let found = found.lines().filter(|it| !it.ends_with(&credentials));
    Ok(found.map(str::to_owned).collect())
}

async fn delete(test: &TestContext, objects: &BTreeSet<String>) -> Result<()> {
    let names = objects.iter().map(String::as_str);
    let delete: Vec<&str> = ["delete"].into_iter().chain(names).collect();
    test.kubectl(&delete).await.map(drop)
}
