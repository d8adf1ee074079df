//! Index aliases with their history, and the rollover policies that move them to new indexes.

use serde::{Deserialize, Serialize};
use taskstore_api::Record;

use super::error::{Error, Result, done};
use super::store::Store;
use super::table::Table;

const HISTORY_MAX: usize = 10;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Alias {
    pub index: String,
    /// Previous indexes, newest first.
    pub history: Vec<String>,
}

/// Two aliases that move together when their index has grown too large or too old.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Policy {
    pub write_alias: String,
    pub read_alias: String,
    pub index: String,
}

impl Alias {
    pub fn new(index: &str) -> Alias {
        Alias {
            index: index.to_owned(),
            history: Vec::new(),
        }
    }

    fn flipped(self, index: &str) -> Alias {
        let earlier = std::iter::once(self.index).chain(self.history);
        Alias {
            index: index.to_owned(),
            history: earlier.take(HISTORY_MAX).collect(),
        }
    }
}

impl Store {
    pub fn aliases(&self) -> Table<Alias> {
        self.table("aliases", None)
    }

    pub fn rollover_policies(&self) -> Table<Policy> {
        self.table("rollover-policies", None)
    }

    /// Points an alias at another index, unless it has changed since the caller read it.
    pub async fn flip(&self, seen: Record<Alias>, index: &str) -> Result<()> {
        let write = self.records.write().if_revision(&seen.key, seen.revision);
        done(
            write
                .put(&seen.key, &seen.value.flipped(index))
                .try_send()
                .await?,
        )
    }

    /// Atomically moves both aliases of a policy to a new index.
    pub async fn roll_over(&self, policy: &str, index: &str) -> Result<()> {
        let policies = self.rollover_policies();
        let Record {
            key,
            revision,
            mut value,
            ..
        } = policies.get(policy).await?.ok_or(Error::Missing)?;
        let mut write = self.records.write().if_revision(&key, revision);
        for alias in [&value.write_alias, &value.read_alias] {
            let alias = self.aliases().get(alias).await?.ok_or(Error::Missing)?;
            write = write.if_revision(&alias.key, alias.revision);
            write = write.put(&alias.key, &alias.value.flipped(index));
        }
        value.index = index.to_owned();
        done(write.put(&key, &value).try_send().await?)
    }
}
