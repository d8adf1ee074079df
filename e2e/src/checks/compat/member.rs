//! Compares what a running member publishes: its OpenAPI document and its metrics. Building an earlier member takes
//! minutes, so those of the newest release are recorded in `e2e/compat`. They include those of all older ones.

use crate::build::baseline;
use crate::build::cargo::{harness, workspace};
use crate::build::tools;
use crate::process::{output, program};
use anyhow::{Result, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

pub struct Surface {
    openapi: String,
    /// A line with the name and type of each.
    metrics: String,
}

impl Surface {
    pub async fn of(binary: &Path) -> Result<Surface> {
        let (dir, [client, health]) = (tempfile::tempdir()?, ports::reserve()?);
        let ports = [
            format!("--client-port={client}"),
            format!("--health-port={health}"),
        ];
        let mut dev = program(binary, ["dev"]);
        dev.args(ports)
            .current_dir(&dir)
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let mut member = dev.spawn()?;
        let curl = async |port: u16, path: &str, more: &[&str]| {
            let mut curl = program("curl", ["-fsS", "--retry", "120", "--retry-delay", "1"]);
            curl.arg("--retry-all-errors")
                .args(more)
                .arg(format!("127.0.0.1:{port}{path}"));
            output(&mut curl).await
        };
        curl(health, "/ready", &[]).await?;
        // Some metrics appear with the first request.
        curl(
            client,
            "/v1/namespaces/default/queues/q/tasks",
            &["-d", "{}"],
        )
        .await?;
        let (openapi, metrics) = (
            curl(client, "/v1/openapi.json", &[]).await?,
            curl(health, "/metrics", &[]).await?,
        );
        member.kill().await?;
        let types = BTreeSet::from_iter(
            metrics
                .lines()
                .filter_map(|line| line.strip_prefix("# TYPE ")),
        );
        Ok(Surface {
            openapi: without_prose(serde_json::from_str(&openapi)?).to_string() + "\n",
            metrics: types.into_iter().flat_map(|line| [line, "\n"]).collect(),
        })
    }

    pub async fn compare_http(&self) -> Result<()> {
        let today = tempfile::NamedTempFile::with_suffix(".json")?;
        fs::write(&today, &self.openapi)?;
        let mut oasdiff = program(tools::oasdiff().await?, ["breaking", "--fail-on=ERR"]);
        oasdiff.arg(recorded("openapi.json")).arg(today.path());
        output(&mut oasdiff).await.map(drop)
    }

    /// The manual also has the metrics of the operator and the relay, and those that a new store lacks.
    pub fn compare_metrics(&self, old: &Path) -> Result<()> {
        let served = fs::read_to_string(recorded("metrics.txt"))?;
        let served = served
            .lines()
            .filter(|old| !self.metrics.lines().any(|new| new == *old));
        let mut gone = Vec::from_iter(served.map(String::from));
        let undocumented = &documented_metrics(old)? - &documented_metrics(workspace())?;
        let is_served = |name: &String| self.metrics.split_whitespace().any(|it| it == name);
        gone.extend(undocumented.into_iter().filter(|name| !is_served(name)));
        ensure!(gone.is_empty(), "{gone:?} are gone");
        Ok(())
    }
}

fn documented_metrics(root: &Path) -> Result<BTreeSet<String>> {
    let manual = fs::read_to_string(root.join("docs/monitoring.md"))?;
    let words = manual.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
    let names = words.filter(|word| word.starts_with("taskstore_") && !word.ends_with('_'));
    // A label, not a metric.
    let names = names.filter(|name| *name != "taskstore_dev_cluster");
    Ok(names.map(String::from).collect())
}

fn without_prose(mut value: Value) -> Value {
    match &mut value {
        Value::Object(fields) => {
            for (name, field) in fields {
                *field = match field.take() {
                    Value::String(_) if name == "description" || name == "summary" => "".into(),
                    field => without_prose(field),
                };
            }
        }
        Value::Array(items) => items
            .iter_mut()
            .for_each(|it| *it = without_prose(it.take())),
        _ => {}
    }
    value
}

fn recorded(file: &str) -> PathBuf {
    harness().join("compat").join(file)
}

/// Records the surface of the newest supported release.
pub async fn record() -> Result<()> {
    let [.., newest] = baseline::ALL;
    let surface = Surface::of(&newest.binary().await?).await?;
    fs::write(recorded("openapi.json"), surface.openapi)?;
    Ok(fs::write(recorded("metrics.txt"), surface.metrics)?)
}
