//! Lints and renders both charts with every values file in their `ci` directories, and parses the output as strictly as
//! the API server.

use crate::binaries;
use crate::process::{output, program};
use crate::programs::workspace;
use crate::release::alerts;
use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_norway::{Deserializer, Value, from_value};
use std::path::{Path, PathBuf};

/// Release names and namespaces: the usual ones, and unusual but valid ones. YAML reads an unquoted `1e3` as a number.
const RELEASES: [(&str, &str); 2] = [("taskstore", "taskstore-system"), ("2.store", "1e3")];

/// The values with which the operator's chart has alerts, monitors and dashboards.
const MOST_VALUES: &str = "taskstore/ci/most-values.yaml";

/// Texts that the rendered chart must contain, by file of values.
const WANTED: &[(&str, &[&str])] = &[
    (
        MOST_VALUES,
        &[
            "name: taskstore-operator-members\n  namespace: \"taskstore-system\"",
            "name: taskstore-operator-stores-dashboard\n  namespace: \"grafana\"",
        ],
    ),
    (
        "taskstore/ci/namespaces-values.yaml",
        &["matchNames:\n      - shop\n"],
    ),
    (
        "taskstore/ci/parent-values.yaml",
        &[
            "image: mirror.example:5000/all/store/taskstore-operator:",
            "--default-image=mirror.example:5000/all/taskstore:",
            "imagePullSecrets:\n        - name: own\n        - name: mirror\n        - name: other\n",
        ],
    ),
];

pub async fn check() -> Result<()> {
    let helm = binaries::helm().await?;
    for chart in ["taskstore-crds", "taskstore"] {
        let dir = workspace().join("charts").join(chart);
        for values in values(&dir)? {
            let given = values
                .iter()
                .flat_map(|file| ["--values".into(), file.clone()]);
            let given: Vec<PathBuf> = given.collect();
            let mut lint = program(&helm, ["lint", "--strict"]);
            output(lint.arg(&dir).args(&given)).await?;
            for (release, namespace) in RELEASES {
                let mut template = program(&helm, ["template", release, "--namespace", namespace]);
                let text = output(template.arg(&dir).args(&given)).await?;
                read(&text).with_context(|| {
                    format!("{chart} with {values:?} as {release} in {namespace}")
                })?;
                if let Some(file) = values.as_ref().filter(|_| release == RELEASES[0].0) {
                    check_wanted(file, &text)?;
                    if file.ends_with(MOST_VALUES) {
                        alerts::check(&text).await?;
                    }
                }
            }
        }
    }
    Ok(())
}

/// Returns each file of values, and `None` for the defaults.
fn values(chart: &Path) -> Result<Vec<Option<PathBuf>>> {
    let entries = std::fs::read_dir(chart.join("ci"))?;
    let files = entries.map(|entry| Ok(Some(entry?.path())));
    let mut files = files.collect::<Result<Vec<_>>>()?;
    files.push(None);
    files.sort();
    Ok(files)
}

fn check_wanted(values: &Path, text: &str) -> Result<()> {
    let wanted = WANTED.iter().filter(|(file, _)| values.ends_with(file));
    for part in wanted.flat_map(|(_, parts)| *parts) {
        ensure!(
            text.contains(part),
            "with {values:?} the output lacks {part:?}:\n{text}"
        );
    }
    Ok(())
}

/// Parses every object of a rendered chart. Rejects duplicate keys, numbers in place of strings, and invalid label
/// values.
pub fn read(text: &str) -> Result<()> {
    for document in Deserializer::from_str(text) {
        let object = Value::deserialize(document)?;
        if !object.is_null() {
            read_object(&object).with_context(|| format!("{object:?}"))?;
        }
    }
    Ok(())
}

fn read_object(object: &Value) -> Result<()> {
    fn of<K: DeserializeOwned>(object: &Value) -> Result<()> {
        from_value::<K>(object.clone())?;
        Ok(())
    }
    let meta: ObjectMeta = from_value(object["metadata"].clone())?;
    match object["kind"].as_str().unwrap_or_default() {
        "ClusterRole" => of::<ClusterRole>(object)?,
        "ClusterRoleBinding" => of::<ClusterRoleBinding>(object)?,
        "ConfigMap" => of::<ConfigMap>(object)?,
        "CustomResourceDefinition" => of::<CustomResourceDefinition>(object)?,
        "Deployment" => of::<Deployment>(object)?,
        "NetworkPolicy" => of::<NetworkPolicy>(object)?,
        "PodDisruptionBudget" => of::<PodDisruptionBudget>(object)?,
        "Role" => of::<Role>(object)?,
        "RoleBinding" => of::<RoleBinding>(object)?,
        "Service" => {
            let name = meta.name.unwrap_or_default();
            let is_label =
                !name.contains('.') && name.starts_with(|c: char| c.is_ascii_lowercase());
            ensure!(is_label && name.len() <= 63, "invalid Service name {name}");
            of::<Service>(object)?;
        }
        "ServiceAccount" => of::<ServiceAccount>(object)?,
        // Kinds of the Prometheus Operator.
        "PodMonitor" | "PrometheusRule" | "ServiceMonitor" => {}
        kind => bail!("unknown kind {kind:?}"),
    }
    check_labels(object)
}

/// Checks the values of all labels and selectors in an object.
fn check_labels(value: &Value) -> Result<()> {
    let Value::Mapping(entries) = value else {
        return Ok(());
    };
    for (key, below) in entries {
        if ["labels", "matchLabels"].contains(&key.as_str().unwrap_or_default())
            && let Value::Mapping(labels) = below
        {
            for (key, value) in labels {
                let text = value.as_str().context("a label is not text")?;
                let is_end = |end: Option<char>| end.is_none_or(|c| c.is_ascii_alphanumeric());
                let is_inner = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
                let is_fit = text.len() <= 63 && text.chars().all(is_inner);
                ensure!(
                    is_fit && is_end(text.chars().next()) && is_end(text.chars().last()),
                    "label {key:?} has the invalid value {text:?}"
                );
            }
        }
        check_labels(below)?;
    }
    Ok(())
}
