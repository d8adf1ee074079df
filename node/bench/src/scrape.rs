//! Scrapes the members' Prometheus metrics.

use std::pin::pin;
use std::time::Duration;

use anyhow::Context;
use cluster::Cluster;

const SCRAPE_INTERVAL: Duration = Duration::from_millis(200);
pub const CHECKPOINTS: &str = "taskstore_snapshots_total";
const HEARTBEATS_MISSED: &str = "taskstore_heartbeats_missed_total";

/// Runs `work`, and also returns the maximum of a gauge during it.
pub async fn gauge_during<T>(
    store: &Cluster,
    index: usize,
    name: &str,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<(T, u64)> {
    let mut work = pin!(work);
    let mut max = 0;
    loop {
        let scrape = async {
            tokio::time::sleep(SCRAPE_INTERVAL).await;
            gauge(&store.probe(index, "/metrics").await?, name)
        };
        tokio::select! {
            done = &mut work => return Ok((done?, max)),
            seen = scrape => max = max.max(seen?),
        }
    }
}

/// Returns how many heartbeats of a leader the members have missed since they started.
pub async fn heartbeats_missed(store: &Cluster) -> anyhow::Result<u64> {
    let mut all = 0;
    for index in 0..store.members.len() {
        all += gauge(&store.probe(index, "/metrics").await?, HEARTBEATS_MISSED)?;
    }
    Ok(all)
}

pub fn gauge(text: &str, name: &str) -> anyhow::Result<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    let value = line.with_context(|| format!("the metric {name} is missing"))?;
    Ok(value.trim().parse()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use service::metrics::Metrics;

    #[test]
    fn members_export_the_scraped_metrics() {
        let metrics = Metrics::default();
        metrics.gauges.log_unshipped_ms.set(11);
        metrics.heartbeats_missed.inc_by(13);
        let text = metrics.text();
        let of = |name| gauge(&text, name).expect("the metric is exported");
        assert_eq!(of("taskstore_log_unshipped_milliseconds"), 11);
        assert_eq!(of(HEARTBEATS_MISSED), 13);
        assert_eq!(of(CHECKPOINTS), 0);
    }
}
