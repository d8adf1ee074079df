//! Builds a release, installs it from a registry and its files, and follows the README.

use super::{TestContext, docs};
use crate::binaries;
use crate::cluster::install;
use crate::cluster::local::layout::REGISTRY;
use crate::process::{output, program};
use crate::release::artifacts::{self, Artifacts, BuildOptions};
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::Path;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::process::Child;

pub async fn installed(test: TestContext) -> Result<()> {
    let work = tempfile::tempdir()?;
    let _registry = serve(&work.path().join("registry")).await?;
    let release = artifacts::write(&Artifacts {
        // Nodes keep images by their names, so each run has its own.
        registry: format!("{REGISTRY}/{}", test.namespace),
        push: true,
        into: Some(work.path().join("release")),
        tag: None,
        native_only: true,
        how: BuildOptions {
            quick: true,
            plain_http: true,
        },
    })
    .await?;
    let mut check = program("sha256sum", ["--check", "--strict", "SHA256SUMS"]);
    output(check.current_dir(&release)).await?;
    let manifest = fs::read_to_string(release.join("install.yaml"))?;
    let cluster = test.cluster.clone();
    let outcome = async {
        install::apply(&cluster, &manifest).await?;
        let image = "jsonpath={.spec.template.spec.containers[0].image}";
        let deployment = ["get", "deployment", install::DEPLOYMENT, "-o", image];
        let namespace = ["--namespace", install::NAMESPACE];
        let runs = [&deployment[..], &namespace].concat();
        let runs = cluster.kubectl(&runs).await?;
        ensure!(runs.starts_with(REGISTRY), "another operator runs");
        docs::readme(test).await
    };
    let outcome = outcome.await;
    // Later tests expect the images of this checkout.
    install::with_helm(&cluster).await?;
    outcome
}

/// Serves images to the nodes until the returned process is dropped.
async fn serve(dir: &Path) -> Result<Child> {
    fs::create_dir(dir)?;
    let settings = dir.join("settings.yaml");
    let text = format!(
        "version: 0.1\nstorage: {{filesystem: {{rootdirectory: {}}}}}\nhttp: {{addr: \"{REGISTRY}\"}}\n",
        dir.display()
    );
    fs::write(&settings, text)?;
    let mut registry = program(binaries::registry().await?, ["serve"]);
    let log = fs::File::create(dir.join("log"))?;
    registry.arg(settings).stdout(log.try_clone()?).stderr(log);
    let mut process = registry.spawn().context("start the registry")?;
    while TcpStream::connect(REGISTRY).await.is_err() {
        ensure!(process.try_wait()?.is_none(), "the registry has ended");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(process)
}
