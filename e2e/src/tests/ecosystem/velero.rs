//! Velero restores a namespace without volume data, and the store recovers from its own bucket.

use super::controllers::Controllers;
use crate::build::ecosystem::{VELERO, VELERO_AWS};
use crate::cluster::bucket;
use crate::cluster::local::layout::S3_BUCKET;
use crate::cluster::store::READY_TIMEOUT;
use crate::tests::TestContext;
use crate::tests::backup::gitops::{Git, RECOVERY_TIMEOUT, STORE, fill};
use crate::tests::namespaces::declared;
use anyhow::{Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use crds::Reason;
use serde_json::{Value, json};

/// Velero listens on a fixed port, so one server restores both namespaces.
pub async fn with_and_without_pods(test: TestContext) -> Result<()> {
    let other = test.sibling("without-pods").await?;
    let outcome = Controllers::with(&test, async |controllers| {
        start(controllers).await?;
        let home = &controllers.home;
        tokio::try_join!(restore(&test, home, &[]), restore(&other, home, &["pods"]))?;
        Ok(std::fs::remove_dir_all(
            bucket::dir().join(&home.namespace),
        )?)
    })
    .await;
    outcome.and(other.delete_namespace().await)
}

async fn restore(test: &TestContext, home: &TestContext, excluded: &[&str]) -> Result<()> {
    let git = Git::new(test, 3).await?;
    let store = git.sync().await?;
    store.ready(3, READY_TIMEOUT).await?;
    declared::apply(test, &json!({"cluster": {"name": STORE}}), Reason::Applied).await?;
    run(
        home,
        "Backup",
        &test.namespace,
        json!({"includedNamespaces": [test.namespace], "snapshotVolumes": false}),
    )
    .await?;
    let (ledger, lost) = fill(&store, "load").await?;

    test.delete_namespace().await?;
    run(
        home,
        "Restore",
        &test.namespace,
        json!({"backupName": test.namespace, "excludedResources": excluded}),
    )
    .await?;
    let status = store.ready(3, RECOVERY_TIMEOUT).await?.status;
    ensure!(
        json!(status)["restored"]["parent"]["clusterId"] == lost,
        "{status:?}"
    );
    ledger
        .check(&store.client().await?.with_deadline(READY_TIMEOUT))
        .await?;
    let name = declared::await_reason(test, Reason::Applied)
        .await?
        .ca_config_map;
    let bundle = test
        .get(&format!("configmap/{}", name.unwrap_or_default()))
        .await?;
    ensure!(
        bundle["data"]["ca.crt"] == store.ca_pem().await?,
        "the restored CA has stayed"
    );
    Ok(())
}

async fn start(controllers: &mut Controllers) -> Result<()> {
    let binary = controllers.install(&VELERO).await?.join("velero");
    let (home, labels) = (controllers.home.clone(), json!({"component": "velero"}));
    home.apply_all(&[
        // Restores read the image of their helper from it.
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "velero"}, "spec": {
            "replicas": 0, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "velero", "image": "velero"}]}},
        }}),
        json!({"apiVersion": "velero.io/v1", "kind": "BackupStorageLocation", "metadata": {"name": "default"}, "spec": {
            "provider": "aws", "default": true,
            "objectStorage": {"bucket": S3_BUCKET, "prefix": home.namespace, "caCert": STANDARD.encode(bucket::ca_pem()?)},
            "config": {"s3Url": bucket::endpoint_here(), "region": "us-east-1", "s3ForcePathStyle": "true", "checksumAlgorithm": ""},
        }}),
    ])
    .await?;
    let plugins = VELERO_AWS.built().await?.join("bin");
    let arguments = format!(
        "server --plugin-dir {} --metrics-address 127.0.0.1:0 --profiler-address 127.0.0.1:0 --log-level warning",
        plugins.display()
    );
    let credentials = bucket::credentials()?;
    let mut environment = vec![
        ("VELERO_NAMESPACE", home.namespace.as_str()),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ];
    environment.extend(
        credentials
            .iter()
            .map(|(name, value)| (*name, value.as_str())),
    );
    controllers.start(binary, &arguments, &environment)?;
    home.await_status("backupstoragelocation/default", READY_TIMEOUT, |it| {
        it["phase"] == "Available"
    })
    .await
}

async fn run(home: &TestContext, kind: &str, name: &str, spec: Value) -> Result<()> {
    home.apply_all(&[json!({"apiVersion": "velero.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})]).await?;
    home.await_status(&format!("{kind}.velero.io/{name}"), READY_TIMEOUT, |it| {
        it["phase"] == "Completed"
    })
    .await
}
