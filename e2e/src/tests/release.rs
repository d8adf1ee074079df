//! Builds a release, installs it from a registry and its files, and follows the README.

use super::{TestContext, docs};
use crate::cluster::install;
use crate::cluster::local::layout::REGISTRY;
use crate::process::{output, program};
use crate::release::artifacts::{self, Artifacts, BuildOptions};
use crate::release::registry;
use anyhow::{Result, ensure};
use std::fs;

pub async fn installed(test: TestContext) -> Result<()> {
    let work = tempfile::tempdir()?;
    let _registry = registry::serve(&work.path().join("registry"), REGISTRY).await?;
    let release = artifacts::write(&Artifacts {
        // Nodes keep images by their names, so each run has its own.
        registry: format!("{REGISTRY}/{}", test.namespace),
        push: true,
        sign: false,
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
