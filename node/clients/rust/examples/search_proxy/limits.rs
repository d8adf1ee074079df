//! Limits that all processes keep together, and the search keys that they replace together.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::error::Result;
use super::store::Store;
use super::table::{FOR_EVER, Table};

/// How long a process counts as alive after it has reported.
const ALIVE: Duration = Duration::from_secs(60);

/// The answer to one more request.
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

/// The search key that the page of an index uses.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ScopedKey {
    pub id: String,
    /// Revoked once every process has seen the new one.
    pub previous: Option<String>,
    pub generation: u64,
}

impl Store {
    /// Counts a request in the window that its first request has opened.
    pub async fn count(&self, caller: &str, window: Duration, limit: i64) -> Result<Counted> {
        let key = format!("limits/{caller}");
        let write = self.records.write().add_up_to(&key, 1, limit, window);
        let written = write.send().await?;
        if let (true, Some(count)) = (written.done, written.added.first()) {
            return Ok(Counted::Allowed { count: *count });
        }
        let window = self.records.get::<i64>(&key).await?;
        let retry_after = window.and_then(|window| window.left());
        Ok(Counted::Refused {
            retry_after: retry_after.unwrap_or_default(),
        })
    }

    /// Shuts somebody out for some time.
    pub async fn back_off(&self, caller: &str, time: Duration) -> Result<()> {
        self.table("back-offs", time).upsert(caller, &()).await
    }

    /// Returns how long somebody is still shut out.
    pub async fn backs_off(&self, caller: &str) -> Result<Option<Duration>> {
        let found = self.table::<()>("back-offs", FOR_EVER).get(caller).await?;
        Ok(found.and_then(|found| found.left()))
    }

    pub fn scoped_keys(&self) -> Table<ScopedKey> {
        self.table("scoped-keys", FOR_EVER)
    }

    /// The generation of the scoped key that each living process uses, by `index/process`.
    pub fn scoped_keys_seen(&self) -> Table<u64> {
        self.table("scoped-keys-seen", ALIVE)
    }

    /// Whether all living processes use this generation, so that the previous key can be revoked.
    pub async fn is_seen_by_all(&self, index: &str, generation: u64) -> Result<bool> {
        let seen = self.scoped_keys_seen().list(&format!("{index}/")).await?;
        Ok(seen.iter().all(|row| row.value >= generation))
    }
}
