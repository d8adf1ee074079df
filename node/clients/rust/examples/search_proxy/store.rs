//! The store, its plain tables and the version of its schema.

use std::marker::PhantomData;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use taskstore_api::{Records, TaskStoreClient};

use super::error::{Error, Result};
use super::table::{FOR_EVER, Table};

/// The version of the tables that this program knows.
const SCHEMA: u64 = 1;

#[derive(Clone)]
pub struct Store {
    pub client: TaskStoreClient,
    pub namespace: String,
    pub records: Records,
}

/// A search that is tried regularly.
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

    pub fn table<T>(&self, name: &'static str, kept: Duration) -> Table<T> {
        Table {
            records: self.records.clone(),
            name,
            kept,
            of: PhantomData,
        }
    }

    pub fn canaries(&self) -> Table<Canary> {
        self.table("canaries", FOR_EVER)
    }

    /// By the hash of the tenant's API key.
    pub fn tenants(&self) -> Table<Tenant> {
        self.table("tenants", FOR_EVER)
    }

    /// By index.
    pub fn pages(&self) -> Table<Page> {
        self.table("pages", FOR_EVER)
    }

    /// Notes the version of the tables if they are new, and refuses those of another version.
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

    /// Succeeds if a majority of the members serves.
    pub async fn health_check(&self) -> Result<()> {
        self.schema_version().await.map(drop)
    }
}
