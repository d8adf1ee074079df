//! Starts Flux, and reads its Kustomizations.

use super::controllers::Controllers;
use super::repository::Repository;
use crate::build::ecosystem::{FLUX_HELM, FLUX_KUSTOMIZE, FLUX_SOURCE};
use anyhow::Result;
use serde_json::{Value, json};

/// The name of the GitRepository in the manual.
pub const SOURCE: &str = "platform";

pub async fn start(controllers: &mut Controllers, repository: &Repository) -> Result<()> {
    let (home, [storage]) = (controllers.home.clone(), ports::reserve()?);
    let artifacts = controllers.dir().join("artifacts");
    std::fs::create_dir(&artifacts)?;
    let serve = format!(
        "--storage-path {} --storage-addr 127.0.0.1:{storage} --storage-adv-addr 127.0.0.1:{storage}",
        artifacts.display()
    );
    for (project, name, flags) in [
        (FLUX_SOURCE, "source-controller", serve.as_str()),
        (FLUX_KUSTOMIZE, "kustomize-controller", ""),
        (FLUX_HELM, "helm-controller", "--requeue-dependency 2s"),
    ] {
        let binary = controllers.install(&project).await?.join(name);
        let flags = format!(
            "{flags} --watch-all-namespaces=false --metrics-addr 0 --health-addr 127.0.0.1:0"
        );
        controllers.start(binary, &flags, &[("RUNTIME_NAMESPACE", &home.namespace)])?;
    }
    home.apply_all(&[json!({
        "apiVersion": "source.toolkit.fluxcd.io/v1", "kind": "GitRepository", "metadata": {"name": SOURCE},
        "spec": {"url": repository.url, "ref": {"branch": "main"}, "interval": "5s"},
    })])
    .await
}

pub fn ready(status: &Value) -> &Value {
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    conditions
        .find(|it| it["type"] == "Ready")
        .unwrap_or(&Value::Null)
}

pub fn is_healthy(status: &Value, revision: &str) -> bool {
    status["lastAppliedRevision"] == format!("main@sha1:{revision}")
        && ready(status)["status"] == "True"
}

pub fn has_failed(status: &Value, revision: &str) -> bool {
    let message = ready(status)["message"].as_str().unwrap_or_default();
    status["lastAttemptedRevision"] == format!("main@sha1:{revision}")
        && message.contains("stalled")
}
