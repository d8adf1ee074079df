//! The operator must survive a lost status and a second active operator. Clusters must survive an operator upgrade, and
//! having no operator.

use super::plugin::without_operator;
use crate::build::cargo::workspace;
use crate::cluster::install;
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store};
use crate::release::images::{self, Image};
use crate::tests::TestContext;
use crate::tests::lifecycle::rollout::image_in;
use crate::tests::security::ca_rotation::containers;
use crate::tests::support::availability::always_quorate;
use crate::tests::support::fixtures::loaded;
use crate::tests::support::history::History;
use anyhow::{Context, Result, ensure};
use crds::TaskStoreCluster;
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::Api;
use kube::runtime::wait::await_condition;
use std::collections::BTreeSet;

/// The Helm release of the second operator, after which its objects are named.
const SECOND: &str = "second";
const SECOND_LEASE: &str = "second-taskstore-operator";

/// Deletes the whole status, as a backup tool or `kubectl replace` does. The operator must rebuild it without
/// restarting anything.
pub async fn status_lost(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 3).await?;
    let (before, pods) = (identity(&store.get().await?), pod_uids(&store).await?);
    let volumes = ["get", "persistentvolumeclaims", "-o", "name"];
    let kept = test.kubectl(&volumes).await?;
    let removal = r#"[{"op": "remove", "path": "/status"}]"#;
    let name = format!("taskstorecluster/{}", store.name);
    test.kubectl(&[
        "patch",
        &name,
        "--subresource=status",
        "--type=json",
        "-p",
        removal,
    ])
    .await?;
    let found = store.ready(3, READY_TIMEOUT).await?;
    ensure!(
        before.is_some() && identity(&found) == before,
        "the identity was {before:?} and is {:?}",
        identity(&found)
    );
    ensure!(
        pod_uids(&store).await? == pods,
        "pods were recreated for a lost status"
    );
    ensure!(
        test.kubectl(&volumes).await? == kept,
        "there are other volumes than before"
    );
    load.await_creates(100).await?;
    load.finish().await.map(drop)
}

/// Installs a second release, which has a Lease of its own. So both operators act on every cluster, also while
/// it is scaled.
pub async fn two_at_once(test: TestContext) -> Result<()> {
    let values = test
        .cluster
        .helm(&[
            "get",
            "values",
            install::RELEASE,
            "--namespace",
            install::NAMESPACE,
            "--output=yaml",
        ])
        .await?;
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(file.path(), values)?;
    let (chart, file) = (
        workspace().join("charts/taskstore"),
        file.path().to_string_lossy(),
    );
    let in_namespace = ["--namespace", &test.namespace];
    let chart = chart.to_string_lossy();
    let mut install = vec!["install", SECOND, &chart, "--values", &file, "--wait"];
    install.extend(in_namespace);
    let installed = test.cluster.helm(&install).await;
    let outcome = match installed {
        Ok(_) => scaled_by_two(&test).await,
        Err(error) => Err(error),
    };
    let mut remove = vec!["uninstall", SECOND, "--ignore-not-found", "--wait"];
    remove.extend(in_namespace);
    test.cluster.helm(&remove).await?;
    outcome
}

async fn scaled_by_two(test: &TestContext) -> Result<()> {
    let (store, load) = loaded(test, 3).await?;
    let leases: Api<Lease> = Api::namespaced(store.kube.clone(), &test.namespace);
    let held = |lease: Option<&Lease>| {
        let spec = lease.and_then(|lease| lease.spec.as_ref());
        spec.and_then(|spec| spec.holder_identity.as_deref())
            .is_some_and(|holder| !holder.is_empty())
    };
    tokio::time::timeout(READY_TIMEOUT, await_condition(leases, SECOND_LEASE, held))
        .await
        .context("the second operator never leads")??;
    let before = identity(&store.get().await?);
    let history = History::start(&store).await?;
    for replicas in [5, 3] {
        let resource = format!("taskstorecluster/{}", store.name);
        let size = format!("--replicas={replicas}");
        test.kubectl(&["scale", &resource, &size]).await?;
        let healed = store.healed(replicas, READY_TIMEOUT).await?;
        ensure!(
            identity(&healed) == before,
            "the identity changed from {before:?} to {:?}",
            identity(&healed)
        );
        let voters = healed.status.and_then(|status| status.membership);
        let voters = voters.context("no membership")?.voters.len();
        ensure!(
            i32::try_from(voters)? == replicas,
            "{voters} voters for {replicas} replicas"
        );
        test.measure("two_operators_write_gap_ms", load.take_gap_ms());
        load.await_creates(50).await?;
    }
    always_quorate(&history)?;
    load.finish().await.map(drop)
}

/// Upgrades the operator to another default image, which only new clusters may get. Then removes the operator: clusters
/// must keep serving, and nothing may block namespace deletion.
pub async fn upgraded_and_removed(test: TestContext) -> Result<()> {
    let image = images::again(&images::product().await?.node).await?;
    test.cluster.load(&image.archive).await?;
    let (store, load) = loaded(&test, 3).await?;
    let before = containers(&store).await?;
    let upgrade = format!("member.image.tag={}", image.tag());
    install::with_values(&test.cluster, &upgrade, new_store(&test, &image)).await?;
    load.await_creates(50).await?;
    let after = containers(&store).await?;
    ensure!(after == before, "{before:?} became {after:?}");
    test.measure("operator_upgrade_write_gap_ms", load.take_gap_ms());

    let alone = async {
        load.await_creates(50).await?;
        load.finish().await?;
        let delete = ["delete", "namespace", &test.namespace, KUBECTL_TIMEOUT];
        test.cluster.kubectl(&delete).await.map(drop)
    };
    without_operator(&test, alone).await
}

async fn new_store(test: &TestContext, image: &Image) -> Result<()> {
    let store = test.ready_store("new", 1).await?;
    let pods = store.pods().await?;
    let runs = pods.first().and_then(image_in);
    ensure!(
        runs == Some(&image.reference),
        "the new store runs {runs:?}"
    );
    Ok(())
}

/// Returns the cluster's identity, which must survive everything in these tests.
fn identity(cluster: &TaskStoreCluster) -> Option<(String, u16)> {
    let identity = cluster.status.as_ref()?.identity.as_ref()?;
    Some((identity.cluster_id.clone(), identity.incarnation))
}

async fn pod_uids(store: &Store) -> Result<BTreeSet<String>> {
    let pods = store.pods().await?;
    Ok(pods
        .into_iter()
        .filter_map(|pod| pod.metadata.uid)
        .collect())
}
