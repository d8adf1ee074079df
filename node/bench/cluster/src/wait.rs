//! Polling with a time limit.

use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use tokio::time::{Instant, sleep, timeout_at};

pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Retries until success. After `limit`, fails with the last error.
pub async fn eventually<T>(
    what: &str,
    limit: Duration,
    mut attempt: impl AsyncFnMut() -> Result<T>,
) -> Result<T> {
    let deadline = Instant::now() + limit;
    let mut last = anyhow!("no response");
    while Instant::now() < deadline {
        match timeout_at(deadline, attempt()).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(error)) => last = error,
            Err(_) => break,
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(last).with_context(|| format!("waited {} s for {what}", limit.as_secs()))
}
