//! Reads a member's metrics, as a scraper does.

use crate::cluster::store::Store;
use anyhow::{Context, Result};
use crds::names::HEALTH_PORT;
use std::collections::BTreeMap;

/// The value of each metric, by its name with its labels.
pub type Metrics = BTreeMap<String, f64>;

pub async fn of_member(store: &Store, pod: &str) -> Result<Metrics> {
    let namespace = &store.namespace;
    let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}:{HEALTH_PORT}/proxy/metrics");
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
