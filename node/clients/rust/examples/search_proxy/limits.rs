//! Rate limits and search key rotation, shared by all processes.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::error::Result;
use super::store::Store;
use super::table::Table;

/// How long a process is considered alive after its last report.
const ALIVE: Duration = Duration::from_secs(60);

/// The rate limiter's decision.
#[derive(Debug, PartialEq)]
pub enum Counted {
    Allowed {
        count: i64,
    },
    /// 429 with `Retry-After`.
    Refused {
        retry_after: Duration,
    },
}

/// The API key used by an index's search page.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ScopedKey {
    pub id: String,
    /// Revoked once every process has seen the new one.
    pub previous: Option<String>,
    pub generation: u64,
}

impl Store {
    /// Counts a request in a fixed window, which the first request starts.
    pub async fn count(&self, caller: &str, window: Duration, limit: i64) -> Result<Counted> {
        let key = format!("limits/{caller}");
        let write = self.records.write().add_up_to(&key, 1, limit, Some(window));
        let written = write.try_send().await?;
        if let (true, Some(count)) = (written.done, written.added.first()) {
            return Ok(Counted::Allowed { count: *count });
        }
        let window = self.records.get::<i64>(&key).await?;
        let retry_after = window.and_then(|window| window.left());
        Ok(Counted::Refused {
            retry_after: retry_after.unwrap_or_default(),
        })
    }

    /// Blocks a caller temporarily.
    pub async fn back_off(&self, caller: &str, time: Duration) -> Result<()> {
        self.table("back-offs", time).upsert(caller, &()).await
    }

    /// Returns how much longer a caller is blocked.
    pub async fn backs_off(&self, caller: &str) -> Result<Option<Duration>> {
        let found = self.table::<()>("back-offs", None).get(caller).await?;
        Ok(found.and_then(|found| found.left()))
    }

    pub fn scoped_keys(&self) -> Table<ScopedKey> {
        self.table("scoped-keys", None)
    }

    /// The generation of the scoped key that each live process uses, by `index/process`.
    pub fn scoped_keys_seen(&self) -> Table<u64> {
        self.table("scoped-keys-seen", ALIVE)
    }

    /// Whether all live processes use this generation, so that the previous key can be revoked.
    pub async fn is_seen_by_all(&self, index: &str, generation: u64) -> Result<bool> {
        let seen = self.scoped_keys_seen().list(&format!("{index}/")).await?;
        Ok(seen.iter().all(|row| row.value >= generation))
    }
}
