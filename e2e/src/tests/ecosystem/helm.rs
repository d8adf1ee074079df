//! Helm adopts a store that something else has created, such as a restore, in both ways that the manual gives.

use crate::tests::TestContext;
use anyhow::{Result, ensure};
use serde_json::json;
use std::fs;

pub async fn adopts(test: TestContext) -> Result<()> {
    for (name, is_server_side) in [("client-side", false), ("server-side", true)] {
        let chart = tempfile::tempdir()?;
        fs::create_dir(chart.path().join("templates"))?;
        fs::write(
            chart.path().join("Chart.yaml"),
            "{apiVersion: v2, name: app, version: 1.0.0}",
        )?;
        let release = [
            name,
            &chart.path().to_string_lossy(),
            "--namespace",
            &test.namespace,
        ];
        // Helm 4 treats a release that was installed this way as Helm 3 does.
        test.cluster
            .helm(&[&["install", "--server-side=false"], &release[..]].concat())
            .await?;
        let store = |replicas| {
            json!({
                "apiVersion": "taskstore.dev/v1alpha1", "kind": "TaskStoreCluster",
                "metadata": {"name": name}, "spec": {"paused": true, "replicas": replicas},
            })
        };
        let create = ["create", "--namespace", &test.namespace, "-f", "-"];
        test.cluster
            .kubectl_feed(&create, &store(3).to_string())
            .await?;
        fs::write(
            chart.path().join("templates/store.yaml"),
            serde_norway::to_string(&store(5))?,
        )?;

        let mut upgrade = [&["upgrade", "--take-ownership"], &release[..]].concat();
        if is_server_side {
            upgrade.extend(["--server-side=true", "--force-conflicts"]);
        }
        test.cluster.helm(&upgrade).await?;
        if !is_server_side {
            test.apply(
                &test
                    .cluster
                    .helm(&["get", "manifest", name, "--namespace", &test.namespace])
                    .await?,
            )
            .await?;
        }
        ensure!(
            test.store(name).await?.get().await?.spec.replicas == 5,
            "{name}: the chart is not applied"
        );
    }
    Ok(())
}
