//! Checks, packages and pushes both Helm charts.
//!
//! The check lints and renders them with every values file in their `ci` directories, and parses the output as strictly
//! as the API server.

use crate::build::cargo::{NODE, OPERATOR, workspace};
use crate::build::tools;
use crate::process::{output, program};
use crate::release::{VERSION, alerts, licenses};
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
use std::fs;
use std::path::{Path, PathBuf};

const OPERATOR_CHART: &str = "taskstore";
pub const NAMES: [&str; 2] = ["taskstore-crds", OPERATOR_CHART];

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
    let helm = tools::helm().await?;
    for chart in NAMES {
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

/// Packages both charts into `dir`, with the images in `registry` as their defaults.
pub async fn package(registry: &str, dir: &Path) -> Result<()> {
    let helm = tools::helm().await?;
    let work = tempfile::tempdir()?;
    for chart in NAMES {
        let source = workspace().join("charts").join(chart);
        output(program("cp", ["--recursive"]).arg(source).arg(work.path())).await?;
        let copy = work.path().join(chart);
        licenses::copy_own(&copy)?;
        if chart == OPERATOR_CHART {
            let values = copy.join("values.yaml");
            let mut text = fs::read_to_string(&values)?;
            for name in [NODE, OPERATOR] {
                let own = format!("repository: {name}\n");
                ensure!(text.contains(&own), "{chart} does not contain {own:?}");
                text = text.replace(&own, &format!("repository: {registry}/{name}\n"));
            }
            fs::write(&values, text)?;
        }
        let mut package = program(&helm, ["package", "--destination"]);
        output(package.arg(dir).arg(copy)).await?;
    }
    Ok(())
}

/// Pushes a chart that is packaged in `dir`, and returns its name with its digest.
///
/// Charts go below `charts/`, because one has the same name and tag as the member image.
pub async fn push(chart: &str, dir: &Path, registry: &str, plain_http: bool) -> Result<String> {
    let mut push = program(tools::helm().await?, ["push"]);
    push.arg(dir.join(format!("{chart}-{VERSION}.tgz")))
        .arg(format!("oci://{registry}/charts"))
        .arg(format!("--plain-http={plain_http}"));
    // Helm prints the digest on stdout or stderr, depending on its version.
    let done = push.output().await.context("start helm")?;
    let text = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
    ensure!(done.status.success(), "`helm push` failed:\n{text}");
    let digest = text.lines().find_map(|line| line.strip_prefix("Digest: "));
    let digest = digest.with_context(|| format!("`helm push` printed no digest:\n{text}"))?;
    Ok(format!("{registry}/charts/{chart}@{digest}"))
}

/// Returns each file of values, and `None` for the defaults.
fn values(chart: &Path) -> Result<Vec<Option<PathBuf>>> {
    let entries = fs::read_dir(chart.join("ci"))?;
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
