//! A table: one record for each row, with the row as JSON.

use std::marker::PhantomData;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Serialize;
use serde::de::DeserializeOwned;
use taskstore_api::{Record, Records};

use super::error::Result;

pub struct Table<T> {
    pub records: Records,
    pub name: &'static str,
    pub ttl: Option<Duration>,
    pub of: PhantomData<fn() -> T>,
}

impl<T: Serialize + DeserializeOwned> Table<T> {
    pub fn key(&self, id: &str) -> String {
        format!("{}/{id}", self.name)
    }

    pub async fn upsert(&self, id: &str, row: &T) -> Result<()> {
        let put = self.records.write().put_for(&self.key(id), row, self.ttl);
        put.send().await?;
        Ok(())
    }

    pub async fn get(&self, id: &str) -> Result<Option<Record<T>>> {
        Ok(self.records.get(&self.key(id)).await?)
    }

    pub async fn delete(&self, id: &str) -> Result<()> {
        Ok(self.records.delete(&self.key(id)).await?)
    }

    /// Returns the rows whose ids begin with `prefix`.
    pub async fn list(&self, prefix: &str) -> Result<Vec<Record<T>>> {
        Ok(self.records.list(&self.key(prefix)).await?)
    }

    /// Deletes the rows that match `is_old`, skipping any that change concurrently. Returns the number deleted.
    pub async fn prune(&self, is_old: impl Fn(&T) -> bool) -> Result<usize> {
        let mut pruned = 0;
        for row in self.list("").await? {
            if is_old(&row.value) {
                let write = self.records.write().if_revision(&row.key, row.revision);
                pruned += usize::from(write.delete(&row.key).try_send().await?.done);
            }
        }
        Ok(pruned)
    }
}

pub fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap_or_default().as_millis() as u64
}
