//! Starts Argo CD with our health check, and reads its Applications.

use super::controllers::Controllers;
use super::manual::manifest;
use super::repository::Repository;
use crate::build::cargo::workspace;
use crate::build::{ecosystem, tools};
use crate::host;
use crate::process::search_path;
use crate::tests::TestContext;
use anyhow::{Context, Result};
use serde_json::{Value, json};

pub async fn start(controllers: &mut Controllers) -> Result<()> {
    host::ensure_packages(&[("redis-server", "redis-server")]).await?;
    let binary = controllers
        .install(&ecosystem::ARGO_CD)
        .await?
        .join("argocd");
    let home = controllers.home.clone();
    let metadata = |name| json!({"name": name, "labels": {"app.kubernetes.io/part-of": "argocd"}});
    home.apply_all(&[
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata("argocd-cm")}),
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata("argocd-secret"), "stringData": {"server.secretkey": "test"}}),
        json!({"apiVersion": "argoproj.io/v1alpha1", "kind": "AppProject", "metadata": {"name": "default"}, "spec": {
            "sourceRepos": ["*"],
            "destinations": [{"server": "*", "namespace": "*"}],
            "clusterResourceWhitelist": [{"group": "*", "kind": "*"}],
        }}),
    ])
    .await?;
    let health = format!(
        "--patch-file={}",
        workspace().join("charts/argocd-health.yaml").display()
    );
    home.kubectl(&["patch", "configmap", "argocd-cm", &health])
        .await?;

    let [redis, repository, metrics, more_metrics] = ports::reserve()?;
    let helm = tools::helm().await?;
    let path = format!(
        "{}:{}",
        helm.parent().context("no directory")?.display(),
        search_path().display()
    );
    let environment = [
        ("PATH", path.as_str()),
        ("ARGOCD_FAKE_IN_CLUSTER", "true"),
        ("ARGOCD_GPG_ENABLED", "false"),
        ("ARGOCD_RECONCILIATION_TIMEOUT", "10s"),
        ("ARGOCD_RECONCILIATION_JITTER", "0s"),
    ];
    controllers.start(
        "redis-server",
        &format!("--bind 127.0.0.1 --port {redis}"),
        &[],
    )?;
    for arguments in [
        format!(
            "argocd-repo-server --address 127.0.0.1 --port {repository} --metrics-port {metrics} --disable-tls"
        ),
        format!(
            "argocd-application-controller --namespace {} --repo-server 127.0.0.1:{repository} --repo-server-plaintext \
             --metrics-port {more_metrics} --persist-resource-health",
            home.namespace
        ),
    ] {
        controllers.start(
            &binary,
            &format!("{arguments} --redis 127.0.0.1:{redis} --loglevel warn"),
            &environment,
        )?;
    }
    Ok(())
}

/// Returns the manual's Application, with a finalizer, as Argo CD's UI and CLI add when they delete one.
pub fn application(test: &TestContext, repository: &Repository, name: &str) -> Result<Value> {
    let mut application = manifest(test, "gitops.md", "kind: Application")?;
    application["metadata"] =
        json!({"name": name, "finalizers": ["resources-finalizer.argocd.argoproj.io"]});
    application["spec"]["source"]["repoURL"] = json!(repository.url);
    Ok(application)
}

pub fn is_healthy(status: &Value, revision: &str) -> bool {
    status["sync"]["revision"] == revision
        && status["sync"]["status"] == "Synced"
        && status["health"]["status"] == "Healthy"
        && status["operationState"]["phase"] == "Succeeded"
}

pub fn has_failed(status: &Value, revision: &str) -> bool {
    status["sync"]["revision"] == revision && status["health"]["status"] == "Degraded"
}
