//! Waiting for the store, with one generous limit.

use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use tokio::time::{Instant, sleep, timeout_at};

/// The run fails if anything makes no progress for this long. The limit is below the three minutes in which a
/// transaction is idempotent, so that every retry is safe.
pub const STALL_LIMIT: Duration = Duration::from_secs(150);
pub const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Retries until success. After the stall limit, fails with the last error.
pub async fn eventually<T>(what: &str, mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + STALL_LIMIT;
    let mut last = anyhow!("no response");
    while Instant::now() < deadline {
        match timeout_at(deadline, attempt()).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(error)) => last = error,
            Err(_) => break,
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(last).with_context(|| format!("waited {} s for {what}", STALL_LIMIT.as_secs()))
}
