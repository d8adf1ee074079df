//! The Prometheus Operator's CRDs accept our monitors and rules, and the monitors select pods that have metrics.

use super::controllers::Controllers;
use crate::build::cargo::workspace;
use crate::build::ecosystem::PROMETHEUS_OPERATOR;
use crate::cluster::install::{NAMESPACE, RELEASE};
use crate::tests::TestContext;
use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeSet;

pub async fn monitors(test: TestContext) -> Result<()> {
    Controllers::with(&test, async |it| {
        it.install(&PROMETHEUS_OPERATOR).await.map(drop)
    })
    .await?;
    test.ready_store("store", 1).await?;
    let chart = workspace().join("charts/taskstore");
    let values = "--set=metrics.alerts.enabled=true,metrics.podMonitor.enabled=true";
    let template = [
        "template",
        RELEASE,
        &chart.to_string_lossy(),
        "--namespace",
        NAMESPACE,
        values,
    ];
    let rendered = test.cluster.helm(&template).await?;
    let objects = serde_norway::Deserializer::from_str(&rendered).map(Value::deserialize);
    let mut kinds = BTreeSet::new();
    for object in objects.collect::<Result<Vec<_>, _>>()? {
        if object["apiVersion"] != "monitoring.coreos.com/v1" {
            continue;
        }
        let apply = ["apply", "--dry-run=server", "--validate=strict", "-f", "-"];
        test.cluster
            .kubectl_feed(&apply, &object.to_string())
            .await?;
        let (spec, name) = (
            &object["spec"],
            object["metadata"]["name"].as_str().unwrap_or_default(),
        );
        let kind = object["kind"].as_str().unwrap_or_default();
        match kind {
            "ServiceMonitor" => {
                scrape(&test, NAMESPACE, "services", spec, "taskstore_operator_").await?
            }
            // Users label the relay's pods themselves.
            "PodMonitor" if name.ends_with("-members") => {
                scrape(&test, &test.namespace, "pods", spec, "taskstore_raft_").await?
            }
            _ => {}
        }
        kinds.insert(kind.to_owned());
    }
    ensure!(
        kinds
            .iter()
            .eq(["PodMonitor", "PrometheusRule", "ServiceMonitor"]),
        "{kinds:?}"
    );
    Ok(())
}

/// Reads the metrics of the first object that a monitor selects, on the port that it names.
async fn scrape(
    test: &TestContext,
    namespace: &str,
    resource: &str,
    monitor: &Value,
    prefix: &str,
) -> Result<()> {
    let labels = monitor["selector"]["matchLabels"]
        .as_object()
        .context("no selector")?;
    let labels = Vec::from_iter(
        labels
            .iter()
            .map(|(key, it)| format!("{key}={}", it.as_str().unwrap_or_default())),
    );
    let get = [
        "get",
        resource,
        "--namespace",
        namespace,
        "--selector",
        &labels.join(","),
        "-o=json",
    ];
    let selected: Value = serde_json::from_str(&test.cluster.kubectl(&get).await?)?;
    let (metadata, spec) = (
        &selected["items"][0]["metadata"],
        &selected["items"][0]["spec"],
    );
    let name = metadata["name"]
        .as_str()
        .with_context(|| format!("{labels:?} selects no {resource}"))?;
    for label in monitor["podTargetLabels"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
    {
        ensure!(
            metadata["labels"][label].is_string(),
            "{name} lacks {label}"
        );
    }
    // The API server's proxy finds the ports of Services by name, and those of pods by number.
    let port = match monitor["endpoints"][0]["port"].as_str() {
        Some(port) => port.to_owned(),
        None => {
            let mut ports = spec["containers"][0]["ports"]
                .as_array()
                .into_iter()
                .flatten();
            let port = ports.find(|it| it["name"] == monitor["podMetricsEndpoints"][0]["port"]);
            port.context("no such port")?["containerPort"].to_string()
        }
    };
    let path = format!("/api/v1/namespaces/{namespace}/{resource}/{name}:{port}/proxy/metrics");
    ensure!(
        test.kubectl(&["get", "--raw", &path])
            .await?
            .contains(prefix),
        "{path} lacks {prefix}"
    );
    Ok(())
}
