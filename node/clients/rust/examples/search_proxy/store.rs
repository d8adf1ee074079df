//! The store, its plain tables and the version of its schema.

use std::marker::PhantomData;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use taskstore_api::{Records, TaskStoreClient};

use super::error::{Error, Result};
use super::table::Table;

/// The schema version that this binary supports.
const SCHEMA: u64 = 1;

#[derive(Clone)]
pub struct Store {
    pub client: TaskStoreClient,
    pub namespace: String,
    pub records: Records,
}

/// A search that runs periodically as a health check.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Canary {
    pub index: String,
    pub query: String,
    pub every_s: u64,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Tenant {
    pub name: String,
}

/// The search page of an index.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Page {
    pub title: String,
    pub facets: Vec<String>,
}

impl Store {
    pub fn new(client: &TaskStoreClient, namespace: &str) -> Store {
        Store {
            client: client.clone(),
            namespace: namespace.to_owned(),
            records: Records::new(client.clone(), namespace),
        }
    }

    pub fn table<T>(&self, name: &'static str, ttl: impl Into<Option<Duration>>) -> Table<T> {
        Table {
            records: self.records.clone(),
            name,
            ttl: ttl.into(),
            of: PhantomData,
        }
    }

    pub fn canaries(&self) -> Table<Canary> {
        self.table("canaries", None)
    }

    /// By the hash of the tenant's API key.
    pub fn tenants(&self) -> Table<Tenant> {
        self.table("tenants", None)
    }

    /// By index.
    pub fn pages(&self) -> Table<Page> {
        self.table("pages", None)
    }

    /// Records the schema version on first use, and rejects any other version.
    pub async fn initialize(&self) -> Result<()> {
        let version = self
            .records
            .update("schema", |now| now.unwrap_or(SCHEMA))
            .await?;
        match version.value {
            SCHEMA => Ok(()),
            other => Err(Error::WrongSchema(other)),
        }
    }

    pub async fn schema_version(&self) -> Result<Option<u64>> {
        Ok(self.records.get("schema").await?.map(|schema| schema.value))
    }

    /// Succeeds if the store has a quorum.
    pub async fn health_check(&self) -> Result<()> {
        self.schema_version().await.map(drop)
    }
}
