//! Reads the metrics on the members' health ports while something else runs.

use std::pin::pin;
use std::time::Duration;

use anyhow::Context;

const LOOK_EVERY: Duration = Duration::from_millis(200);
const HEARTBEATS_MISSED: &str = "taskstore_heartbeats_missed_total";

/// Runs `work`. Also returns the largest value of a gauge that the member has shown meanwhile.
pub async fn gauge_during<T>(
    address: &str,
    name: &str,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<(T, u64)> {
    let mut work = pin!(work);
    let mut most = 0;
    loop {
        let look = async {
            tokio::time::sleep(LOOK_EVERY).await;
            gauge(&metrics(address).await?, name)
        };
        tokio::select! {
            done = &mut work => return Ok((done?, most)),
            seen = look => most = most.max(seen?),
        }
    }
}

/// Returns how many heartbeats of a leader these members have missed since they started.
pub async fn heartbeats_missed(addresses: &[String]) -> anyhow::Result<u64> {
    let mut all = 0;
    for address in addresses {
        all += gauge(&metrics(address).await?, HEARTBEATS_MISSED)?;
    }
    Ok(all)
}

async fn metrics(address: &str) -> reqwest::Result<String> {
    let client = reqwest::Client::builder().no_proxy().build()?;
    let answer = client.get(format!("http://{address}/metrics")).send();
    answer.await?.error_for_status()?.text().await
}

fn gauge(text: &str, name: &str) -> anyhow::Result<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    let value = line.with_context(|| format!("the metric {name} is missing"))?;
    Ok(value.trim().parse()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use service::metrics::Metrics;

    #[test]
    fn the_gauges_that_are_watched_are_told_by_members() {
        let metrics = Metrics::default();
        metrics.gauges.log_unshipped_ms.set(11);
        metrics.heartbeats_missed.inc_by(13);
        let text = metrics.text();
        let of = |name| gauge(&text, name).expect("it is told");
        assert_eq!(of("taskstore_log_unshipped_milliseconds"), 11);
        assert_eq!(of(HEARTBEATS_MISSED), 13);
    }
}
