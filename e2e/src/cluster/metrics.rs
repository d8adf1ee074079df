//! Reads the metrics of a member or the operator, as a scraper does.

use crate::cluster::install;
use crate::cluster::store::{Store, active_operator};
use anyhow::{Context, Result};
use crds::names::HEALTH_PORT;
use std::collections::BTreeMap;

const OPERATOR_PORT: u16 = 8080;

/// The value of each metric, by its name with its labels.
pub type Metrics = BTreeMap<String, f64>;

pub async fn of_member(store: &Store, pod: &str) -> Result<Metrics> {
    scrape(store, &store.namespace, pod, HEALTH_PORT).await
}

/// Returns the metrics of the active operator.
pub async fn of_operator(store: &Store) -> Result<Metrics> {
    let active = active_operator(&store.kube, None).await?;
    scrape(store, install::NAMESPACE, active.pod(), OPERATOR_PORT).await
}

async fn scrape(store: &Store, namespace: &str, pod: &str, port: u16) -> Result<Metrics> {
    let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}:{port}/proxy/metrics");
    let text = store.cluster.kubectl(&["get", "--raw", &path]).await?;
    text.lines()
        .filter(|line| !line.starts_with('#'))
        .map(read)
        .collect()
}

fn read(line: &str) -> Result<(String, f64)> {
    let (name, value) = line.rsplit_once(' ').context("a metric has a value")?;
    let value = value
        .parse()
        .with_context(|| format!("{line} does not end in a number"))?;
    Ok((name.to_owned(), value))
}

/// Keeps only the admin request counters. WatchStatus is excluded, because it changes nothing.
pub fn admin_requests(mut metrics: Metrics) -> Metrics {
    metrics.retain(|name, _| {
        name.starts_with("taskstore_admin_requests_total") && !name.contains("WatchStatus")
    });
    metrics
}
