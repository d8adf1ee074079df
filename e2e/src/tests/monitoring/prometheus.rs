//! Runs Prometheus on this machine with the chart's rules. Its scrape jobs are derived from the chart's monitors, in
//! place of the Prometheus Operator.

use crate::build::cargo::workspace;
use crate::build::tools;
use crate::cluster::install::{NAMESPACE, RELEASE};
use crate::process::{output, program};
use crate::release::alerts::queries_of;
use crate::tests::TestContext;
use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::{Value, json};
use std::fs;
use tempfile::TempDir;
use tokio::process::Child;

const VALUES: &str = "--set=metrics.alerts.enabled=true,metrics.podMonitor.enabled=true,metrics.dashboards.enabled=true";

pub struct Prometheus {
    pub alert_queries: Vec<String>,
    pub dashboard_queries: Vec<String>,
    port: u16,
    _process: Child,
    _dir: TempDir,
}

pub fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

impl Prometheus {
    /// No alert waits for longer than a minute here.
    pub async fn start(test: &TestContext) -> Result<Prometheus> {
        let chart = workspace().join("charts/taskstore").display().to_string();
        let rendered = test
            .cluster
            .helm(&[
                "template",
                RELEASE,
                &chart,
                "--namespace",
                NAMESPACE,
                VALUES,
            ])
            .await?;
        let (mut rules, mut jobs, mut dashboard_queries) = (Vec::new(), Vec::new(), Vec::new());
        let objects: Result<Vec<_>, _> = serde_norway::Deserializer::from_str(&rendered)
            .map(Value::deserialize)
            .collect();
        for object in objects? {
            let spec = &object["spec"];
            match object["kind"].as_str().unwrap_or_default() {
                "PrometheusRule" => rules.extend(
                    items(&spec["groups"])
                        .iter()
                        .flat_map(|it| items(&it["rules"]))
                        .cloned(),
                ),
                "ConfigMap" => {
                    dashboard_queries.extend(queries_of(&serde_norway::to_value(&object)?)?)
                }
                "PodMonitor" | "ServiceMonitor" => jobs.push(job(test, &object).await?),
                _ => {}
            }
        }
        rules
            .iter_mut()
            .filter_map(|rule| rule.get_mut("for"))
            .for_each(|wait| *wait = "1m".into());
        let (dir, [port]) = (tempfile::tempdir()?, ports::reserve()?);
        let global = json!({"scrape_interval": "5s", "evaluation_interval": "5s"});
        let config = json!({"global": global, "rule_files": ["rules.yml"], "scrape_configs": jobs});
        fs::write(dir.path().join("config.yml"), config.to_string())?;
        fs::write(
            dir.path().join("rules.yml"),
            json!({"groups": [{"name": "all", "rules": rules}]}).to_string(),
        )?;
        output(
            program(tools::promtool().await?, ["check", "config", "config.yml"]).current_dir(&dir),
        )
        .await?;
        let flags = [
            "--config.file=config.yml",
            "--storage.tsdb.path=data",
            "--log.level=error",
        ];
        let process = program(tools::prometheus().await?, flags)
            .arg(format!("--web.listen-address=127.0.0.1:{port}"))
            .current_dir(&dir)
            .kill_on_drop(true)
            .spawn()?;
        Ok(Prometheus {
            alert_queries: rules
                .iter()
                .filter_map(|rule| rule["expr"].as_str())
                .map(str::to_owned)
                .collect(),
            dashboard_queries,
            port,
            _process: process,
            _dir: dir,
        })
    }

    pub async fn get(&self, path: &str, parameter: &str) -> Result<Value> {
        let url = format!("http://127.0.0.1:{}/api/v1/{path}", self.port);
        let mut curl = program(
            "curl",
            [
                "-sSG",
                "--noproxy",
                "*",
                "--data-urlencode",
                parameter,
                &url,
            ],
        );
        let mut response: Value = serde_json::from_str(&output(&mut curl).await?)?;
        ensure!(response["status"] == "success", "{parameter}: {response}");
        Ok(response["data"].take())
    }

    pub async fn query(&self, query: &str) -> Result<Vec<Value>> {
        Ok(items(&self.get("query", &format!("query={query}")).await?["result"]).to_vec())
    }
}

/// Debian's Prometheus has no Kubernetes discovery, so a job names the pods that its monitor selects now.
async fn job(test: &TestContext, monitor: &Value) -> Result<Value> {
    let spec = &monitor["spec"];
    let labels = &spec["selector"]["matchLabels"];
    let (pods, endpoint) = match monitor["kind"] == "PodMonitor" {
        true => (
            select(test, &test.namespace, "pods", labels).await?,
            &spec["podMetricsEndpoints"][0],
        ),
        false => {
            let services = select(test, NAMESPACE, "services", labels).await?;
            (
                select(test, NAMESPACE, "pods", &services[0]["spec"]["selector"]).await?,
                &spec["endpoints"][0],
            )
        }
    };
    let target = |pod: &Value| {
        let (metadata, ports) = (&pod["metadata"], &pod["spec"]["containers"][0]["ports"]);
        let port = items(ports)
            .iter()
            .find(|it| it["name"] == endpoint["port"])?;
        let address = format!(
            "{}:{}",
            pod["status"]["podIP"].as_str()?,
            port["containerPort"]
        );
        let mut labels = json!({"namespace": metadata["namespace"], "pod": metadata["name"]});
        for name in items(&spec["podTargetLabels"])
            .iter()
            .filter_map(Value::as_str)
        {
            labels[name.replace(['.', '/'], "_")] = metadata["labels"][name].clone();
        }
        Some(json!({"targets": [address], "labels": labels}))
    };
    Ok(json!({
        "job_name": monitor["metadata"]["name"], "honor_labels": endpoint["honorLabels"] == true,
        "static_configs": Vec::from_iter(items(&pods).iter().filter_map(target)),
    }))
}

async fn select(
    test: &TestContext,
    namespace: &str,
    resource: &str,
    labels: &Value,
) -> Result<Value> {
    let labels = labels.as_object().context("no selector")?.iter();
    let selector = Vec::from_iter(
        labels.map(|(name, it)| format!("{name}={}", it.as_str().unwrap_or_default())),
    )
    .join(",");
    let found = test
        .cluster
        .kubectl(&["get", resource, "-n", namespace, "-l", &selector, "-o=json"])
        .await?;
    Ok(serde_json::from_str::<Value>(&found)?["items"].take())
}
