//! Typed access to key-value records. Values are stored as JSON, so other clients can read them.
//!
//! ```no_run
//! # async fn example(client: taskstore_api::TaskStoreClient) -> Result<(), taskstore_api::CallError> {
//! use taskstore_api::Records;
//!
//! let records = Records::new(client, "shop");
//! records.put("alias/products", &"products-v2").await?;
//! let moved = records.write().if_revision("cursor", 7).put("cursor", &42).add("moves", 1).try_send().await?;
//! if !moved.done {
//!     println!("conflict: {:?}", moved.found);
//! }
//! # Ok(())
//! # }
//! ```

mod gets;
pub(crate) mod lock;
pub(crate) mod transaction;
pub(crate) mod watch;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use serde::Serialize;
use serde::de::DeserializeOwned;
use tonic::Code;

use self::gets::Gets;
use self::lock::Lock;
use self::transaction::{Write, ms};
use self::watch::Watch;
use crate::client::TaskStoreClient;
use crate::error::CallError;
use crate::v1;

const PAGE_SIZE: u32 = v1::bounds::LIST_RECORDS_PAGE_SIZE_MAX as u32;

/// The key-value records of one namespace.
#[derive(Debug, Clone)]
pub struct Records {
    client: TaskStoreClient,
    namespace: String,
    /// With follower reads: the highest revision that this handle has written or read.
    observed: Option<Arc<AtomicU64>>,
    gets: Arc<Gets>,
}

/// A record with its decoded value.
#[derive(Debug, Clone, PartialEq)]
pub struct Record<T> {
    pub key: String,
    pub value: T,
    pub revision: u64,
    /// Unix time in milliseconds at which the record expires; 0 means never.
    pub expires_ms: u64,
    /// Name of the lease holder; empty if the record is not leased.
    pub holder: String,
    /// Fencing token of the lease; 0 if the record is not leased.
    pub lease_token: u64,
}

impl Records {
    pub fn new(client: TaskStoreClient, namespace: impl Into<String>) -> Records {
        Records {
            client,
            namespace: namespace.into(),
            observed: None,
            gets: Arc::default(),
        }
    }

    /// Enables follower reads, which save the hop to the leader. Reads still reflect everything that this handle and its
    /// clones have written or read (read-your-writes and monotonic reads).
    pub fn from_any_member(self) -> Records {
        Records {
            observed: Some(Arc::default()),
            gets: Arc::default(),
            ..self
        }
    }

    fn observe_revision(&self, revision: u64) {
        if let Some(observed) = &self.observed {
            observed.fetch_max(revision, Ordering::Relaxed);
        }
    }

    fn min_revision(&self) -> Option<u64> {
        Some(self.observed.as_ref()?.load(Ordering::Relaxed))
    }

    /// Returns a record, if it exists. Concurrent gets of this handle and its clones share requests.
    pub async fn get<T: DeserializeOwned>(
        &self,
        key: &str,
    ) -> Result<Option<Record<T>>, CallError> {
        let found = self.get_coalesced(key).await?;
        found.map(Record::decode).transpose()
    }

    /// Returns all records under `prefix`, sorted by key. A list that spans several pages is not a consistent snapshot.
    pub async fn list<T: DeserializeOwned>(
        &self,
        prefix: &str,
    ) -> Result<Vec<Record<T>>, CallError> {
        let (records, _) = self.list_all(prefix).await?;
        Ok(records)
    }

    /// Also returns the first page's revision, from which a watch continues.
    async fn list_all<T: DeserializeOwned>(
        &self,
        prefix: &str,
    ) -> Result<(Vec<Record<T>>, u64), CallError> {
        let request = v1::ListRecordsRequest {
            namespace: self.namespace.clone(),
            prefix: prefix.to_owned(),
            page_size: PAGE_SIZE,
            min_revision: self.min_revision(),
            ..Default::default()
        };
        let (mut records, mut first) = (Vec::new(), None);
        let read = |page: v1::ListRecordsResponse| {
            self.observe_revision(page.revision);
            first.get_or_insert(page.revision);
            records.extend(page.records);
        };
        self.client.pages(request, read).await?;
        let records = records.into_iter().map(Record::decode);
        Ok((records.collect::<Result<_, _>>()?, first.unwrap_or(0)))
    }

    /// Sets a value and returns the new revision. Fails with LEASE_HELD if the record is leased.
    pub async fn put<T: Serialize + ?Sized>(&self, key: &str, value: &T) -> Result<u64, CallError> {
        Ok(self.write().put(key, value).send().await?.revision)
    }

    /// Deletes a record if it exists. Fails with LEASE_HELD if it is leased.
    pub async fn delete(&self, key: &str) -> Result<(), CallError> {
        self.write().delete(key).send().await.map(drop)
    }

    /// Atomically adds to a counter and returns its new value. A missing record counts as 0.
    pub async fn add(&self, key: &str, by: i64) -> Result<i64, CallError> {
        let added = self.write().add(key, by).send().await?.added;
        Ok(added.first().copied().unwrap_or_default())
    }

    /// Read-modify-write with compare-and-swap: `change` is called again after each conflict. Keeps the record's
    /// expiration, and returns the record as written.
    pub async fn update<T: Serialize + DeserializeOwned>(
        &self,
        key: &str,
        mut change: impl FnMut(Option<T>) -> T,
    ) -> Result<Record<T>, CallError> {
        let mut found: Option<Record<T>> = self.get(key).await?;
        loop {
            let revision = found.as_ref().map_or(0, |record| record.revision);
            let expires_ms = found.as_ref().map_or(0, |record| record.expires_ms);
            let left = found.as_ref().and_then(Record::left);
            let value = change(found.map(|record| record.value));
            let write = self.write().if_revision(key, revision);
            let write = write.put_for(key, &value, left);
            let mut written = write.try_send().await?;
            if written.done {
                return Ok(Record {
                    key: key.to_owned(),
                    value,
                    revision: written.revision,
                    expires_ms,
                    holder: String::new(),
                    lease_token: 0,
                });
            }
            let current = written.found.pop();
            if let Some(held) = current.as_ref().filter(|record| record.lease_token != 0) {
                return Err(lease_held(held));
            }
            found = current.map(Record::decode).transpose()?;
        }
    }

    /// Starts a transaction.
    pub fn write(&self) -> Write {
        Write::new(self.clone())
    }

    /// Watches all records under `prefix`.
    pub fn watch<T: DeserializeOwned>(&self, prefix: &str) -> Watch<T> {
        Watch::new(self.clone(), prefix)
    }

    /// Waits for a distributed lock on a record, and renews it until it is released or dropped. `holder` is for display
    /// only. `lease` is how long the record stays locked if this process dies.
    pub async fn lock(&self, key: &str, holder: &str, lease: Duration) -> Result<Lock, CallError> {
        loop {
            let wait = Duration::from_hours(24);
            if let Some(lock) = self.try_lock(key, holder, lease, wait).await? {
                return Ok(lock);
            }
        }
    }

    /// Returns `None` if the record does not become free within `wait`.
    pub async fn try_lock(
        &self,
        key: &str,
        holder: &str,
        lease: Duration,
        wait: Duration,
    ) -> Result<Option<Lock>, CallError> {
        Lock::acquire(self, acquire(key, holder, lease), lease, wait).await
    }

    /// Locks an ephemeral record, which is deleted when its lease ends. Listing such records gives the live holders, as
    /// in service discovery. Returns `None` if the record does not become free within `wait`.
    pub async fn register(
        &self,
        key: &str,
        holder: &str,
        lease: Duration,
        wait: Duration,
    ) -> Result<Option<Lock>, CallError> {
        let acquire = v1::Acquire {
            ephemeral: true,
            ..acquire(key, holder, lease)
        };
        Lock::acquire(self, acquire, lease, wait).await
    }
}

fn acquire(key: &str, holder: &str, lease: Duration) -> v1::Acquire {
    v1::Acquire {
        key: key.to_owned(),
        holder: holder.to_owned(),
        lease_ms: ms(lease),
        ephemeral: false,
    }
}

impl<T> Record<T> {
    /// Returns the remaining time to live by the local clock, or `None` if the record never expires.
    pub fn left(&self) -> Option<Duration> {
        let end = UNIX_EPOCH + Duration::from_millis(self.expires_ms);
        let left = end.duration_since(host::wall_time()).unwrap_or_default();
        (self.expires_ms != 0).then(|| left.max(Duration::from_millis(1)))
    }
}

impl<T: DeserializeOwned> Record<T> {
    fn decode(record: v1::Record) -> Result<Record<T>, CallError> {
        let value: &[u8] = match &record.value[..] {
            // Locking a missing record creates it without a value.
            b"" => b"null",
            value => value,
        };
        let value = serde_json::from_slice(value).map_err(|error| {
            let message = format!(
                "the value of {} is not of the expected type: {error}",
                record.key
            );
            CallError::local(Code::FailedPrecondition, "UNEXPECTED_VALUE", message)
        })?;
        Ok(Record {
            key: record.key,
            value,
            revision: record.revision,
            expires_ms: record.expires_ms,
            holder: record.holder,
            lease_token: record.lease_token,
        })
    }
}

fn lease_held(record: &v1::Record) -> CallError {
    let message = format!(
        "{} is leased by {:?} for another {} ms",
        record.key, record.holder, record.lease_ms
    );
    CallError::local(Code::FailedPrecondition, "LEASE_HELD", message)
}
