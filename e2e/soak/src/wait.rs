//! Waiting for the store, with one generous limit.

use std::time::Duration;

use anyhow::Result;

/// The run fails if anything makes no progress for this long. The limit is below the three minutes in which a
/// transaction is idempotent, so that every retry is safe.
pub const STALL_LIMIT: Duration = Duration::from_secs(150);

/// Retries until success. After the stall limit, fails with the last error.
pub async fn eventually<T>(what: &str, attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    cluster::eventually(what, STALL_LIMIT, attempt).await
}
