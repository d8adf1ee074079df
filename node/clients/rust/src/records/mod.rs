//! Records with values of Rust types. They are stored as JSON, so that people and other programs can read
//! them.
//!
//! ```no_run
//! # async fn example(client: taskstore_api::TaskStoreClient) -> Result<(), taskstore_api::CallError> {
//! use taskstore_api::Records;
//!
//! let records = Records::new(client, "shop");
//! records.put("alias/products", &"products-v2").await?;
//! let moved = records.write().if_revision("cursor", 7).put("cursor", &42).add("moves", 1).send().await?;
//! if !moved.done {
//!     println!("somebody else was faster: {:?}", moved.found);
//! }
//! # Ok(())
//! # }
//! ```

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Serialize;
use serde::de::DeserializeOwned;
use tonic::Code;

use crate::client::TaskStoreClient;
use crate::error::CallError;
use crate::lock::Lock;
use crate::v1;
use crate::watch::Watch;
use crate::write::{Write, ms};

/// Records in one page of a list.
const PAGE_SIZE: u32 = v1::bounds::LIST_RECORDS_PAGE_SIZE_MAX as u32;

/// The records of one namespace.
#[derive(Debug, Clone)]
pub struct Records {
    pub(crate) client: TaskStoreClient,
    pub(crate) namespace: String,
    /// The latest revision that this handle has written or read, if any member may answer its reads.
    seen: Option<Arc<AtomicU64>>,
}

/// A record with its value.
#[derive(Debug, Clone, PartialEq)]
pub struct Record<T> {
    pub key: String,
    pub value: T,
    pub revision: u64,
    /// Unix milliseconds at which the record is deleted; 0 means never.
    pub expires_ms: u64,
    /// The name of whoever holds the lease; empty while the record is free.
    pub holder: String,
    /// The fencing token of the lease; 0 while the record is free.
    pub lease_token: u64,
}

impl Records {
    pub fn new(client: TaskStoreClient, namespace: impl Into<String>) -> Records {
        Records {
            client,
            namespace: namespace.into(),
            seen: None,
        }
    }

    /// Lets the member that the client talks to answer reads by itself, which spares the way to the leader.
    /// Reads then show at least everything that this handle and its clones have written or read before.
    pub fn from_any_member(self) -> Records {
        Records {
            seen: Some(Arc::default()),
            ..self
        }
    }

    pub(crate) fn saw(&self, revision: u64) {
        if let Some(seen) = &self.seen {
            seen.fetch_max(revision, Ordering::Relaxed);
        }
    }

    fn min_revision(&self) -> Option<u64> {
        self.seen.as_ref().map(|seen| seen.load(Ordering::Relaxed))
    }

    pub async fn get<T: DeserializeOwned>(
        &self,
        key: &str,
    ) -> Result<Option<Record<T>>, CallError> {
        let request = v1::GetRecordsRequest {
            namespace: self.namespace.clone(),
            keys: vec![key.to_owned()],
            min_revision: self.min_revision(),
        };
        let mut answer = self.client.get_records(request).await?;
        self.saw(answer.revision);
        answer.records.pop().map(Record::read).transpose()
    }

    /// Returns all records whose keys start with `prefix`, in the order of their keys. A list of several
    /// pages may show changes that happen meanwhile.
    pub async fn list<T: DeserializeOwned>(
        &self,
        prefix: &str,
    ) -> Result<Vec<Record<T>>, CallError> {
        let (records, _) = self.list_all(prefix).await?;
        Ok(records)
    }

    /// Returns all records and the revision of the first page. A watch asks for the changes after that revision.
    pub(crate) async fn list_all<T: DeserializeOwned>(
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
            self.saw(page.revision);
            first.get_or_insert(page.revision);
            records.extend(page.records);
        };
        self.client.pages(request, read).await?;
        let records = records.into_iter().map(Record::read);
        Ok((records.collect::<Result<_, _>>()?, first.unwrap_or(0)))
    }

    /// Puts a value under a key and returns the new revision. Fails with LEASE_HELD while another holds the
    /// record's lease.
    pub async fn put<T: Serialize + ?Sized>(&self, key: &str, value: &T) -> Result<u64, CallError> {
        let written = self.write().put(key, value).send().await?;
        Ok(done(key, written)?.revision)
    }

    /// Deletes a record if there is one. Fails with LEASE_HELD while another holds the record's lease.
    pub async fn delete(&self, key: &str) -> Result<(), CallError> {
        let written = self.write().delete(key).send().await?;
        done(key, written).map(drop)
    }

    /// Adds to a number and returns the sum. A record that does not exist counts as 0.
    pub async fn add(&self, key: &str, by: i64) -> Result<i64, CallError> {
        let written = self.write().add(key, by).send().await?;
        let added = done(key, written)?.added;
        Ok(added.first().copied().unwrap_or_default())
    }

    /// Changes a value by a function of the current one, which is called again whenever another writer was faster. The
    /// record keeps its time of expiry. Returns the record as it was written.
    pub async fn update<T: Serialize + DeserializeOwned>(
        &self,
        key: &str,
        mut change: impl FnMut(Option<T>) -> T,
    ) -> Result<Record<T>, CallError> {
        let mut found: Option<Record<T>> = self.get(key).await?;
        loop {
            let revision = found.as_ref().map_or(0, |record| record.revision);
            let expires_ms = found.as_ref().map_or(0, |record| record.expires_ms);
            let left = found.as_ref().and_then(Record::left).unwrap_or_default();
            let value = change(found.map(|record| record.value));
            let write = self.write().if_revision(key, revision);
            let write = write.put_for(key, &value, left);
            let mut written = write.send().await?;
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
            let now = written.found.pop();
            if let Some(held) = now.as_ref().filter(|now| now.lease_token != 0) {
                return Err(is_held(held));
            }
            found = now.map(Record::read).transpose()?;
        }
    }

    /// Begins a write of several changes that happen together or not at all.
    pub fn write(&self) -> Write {
        Write::new(self.clone())
    }

    /// Follows all records whose keys start with `prefix`.
    pub fn watch<T: DeserializeOwned>(&self, prefix: &str) -> Watch<T> {
        Watch::new(self.clone(), prefix)
    }

    /// Takes the lease on a record as soon as it is free, and keeps it until the lock is released or dropped.
    /// `holder` is only shown. `lease` is how long the record stays locked if this process dies.
    pub async fn lock(&self, key: &str, holder: &str, lease: Duration) -> Result<Lock, CallError> {
        loop {
            let patience = Duration::from_hours(24);
            if let Some(lock) = self.try_lock(key, holder, lease, patience).await? {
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

    /// Takes the lease on a record that exists only as long as the lease. So a list of such records has the
    /// holders that are alive. Returns `None` if the record does not become free within `wait`.
    pub async fn register(
        &self,
        key: &str,
        holder: &str,
        lease: Duration,
        wait: Duration,
    ) -> Result<Option<Lock>, CallError> {
        let acquire = v1::Acquire {
            drop: true,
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
        drop: false,
    }
}

impl<T> Record<T> {
    /// Returns the time until the record expires, by the clock of this machine; `None` if it never does.
    pub fn left(&self) -> Option<Duration> {
        let end = UNIX_EPOCH + Duration::from_millis(self.expires_ms);
        let left = end.duration_since(SystemTime::now()).unwrap_or_default();
        (self.expires_ms != 0).then(|| left.max(Duration::from_millis(1)))
    }
}

impl<T: DeserializeOwned> Record<T> {
    pub(crate) fn read(record: v1::Record) -> Result<Record<T>, CallError> {
        let value: &[u8] = match &record.value[..] {
            // The record was locked before anybody put a value.
            b"" => b"null",
            value => value,
        };
        let value = serde_json::from_slice(value).map_err(|error| {
            let message = format!(
                "the value of {} is not of the expected type: {error}",
                record.key
            );
            CallError::of_client(Code::FailedPrecondition, "UNEXPECTED_VALUE", message)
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

/// Returns the answer to a write without conditions. Only a lease can stand in its way.
fn done(key: &str, written: v1::WriteResponse) -> Result<v1::WriteResponse, CallError> {
    match written.found.first() {
        _ if written.done => Ok(written),
        Some(held) => Err(is_held(held)),
        None => Err(is_held(&v1::Record {
            key: key.to_owned(),
            ..Default::default()
        })),
    }
}

fn is_held(record: &v1::Record) -> CallError {
    let message = format!(
        "{} is leased by {:?} for another {} ms",
        record.key, record.holder, record.lease_ms
    );
    CallError::of_client(Code::FailedPrecondition, "LEASE_HELD", message)
}
