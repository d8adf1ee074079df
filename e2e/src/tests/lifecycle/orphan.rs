//! After `kubectl delete --cascade=orphan` nothing else is deleted, and a new cluster object takes the members over.

use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT};
use crate::tests::TestContext;
use crate::tests::support::fixtures::{loaded, small};
use anyhow::{Result, ensure};
use crds::names::label;

pub async fn nothing_deleted(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let list = [
        "get",
        "pod,pvc,service,serviceaccount,configmap,pdb",
        &format!("--selector={}={}", label::CLUSTER, store.name),
        "-o=custom-columns=KIND:.kind,NAME:.metadata.name,UID:.metadata.uid",
    ];
    let before = test.kubectl(&list).await?;
    let delete = ["delete", "taskstorecluster", &store.name];
    test.kubectl(&[&delete[..], &["--cascade=orphan", KUBECTL_TIMEOUT]].concat())
        .await?;
    load.await_creates(200).await?;

    test.apply(&small(&store.name, 3)).await?;
    store.ready(3, READY_TIMEOUT).await?;
    // An object that was deleted and recreated has another UID.
    let after = test.kubectl(&list).await?;
    ensure!(before == after, "before:\n{before}\nafter:\n{after}");
    load.finish().await.map(drop)
}
