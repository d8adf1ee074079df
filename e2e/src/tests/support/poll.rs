//! Waits for what has no watch.

use anyhow::{Context, Result};
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(1);

/// Repeats a check until it passes. A timeout reports its last error.
pub async fn poll<F: Future<Output = Result<()>>>(
    what: &str,
    limit: Duration,
    check: impl Fn() -> F,
) -> Result<()> {
    let start = Instant::now();
    loop {
        match check().await {
            Err(_) if start.elapsed() < limit => tokio::time::sleep(INTERVAL).await,
            outcome => return outcome.with_context(|| format!("{what}: timed out")),
        }
    }
}
