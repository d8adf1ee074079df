//! Watches the records under a prefix, by listing them and then long-polling for changes.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;

use super::{Record, Records};
use crate::error::CallError;
use crate::v1;

/// Long-poll timeout of one request.
const WAIT_MS: u64 = 30_000;

/// Yields the records under a prefix, and then their changes.
#[derive(Debug)]
pub struct Watch<T> {
    records: Records,
    prefix: String,
    /// The last revision and key seen. `None` until the initial list.
    cursor: Option<(u64, String)>,
    value_type: PhantomData<fn() -> T>,
}

/// An event from a watch.
#[derive(Debug, Clone, PartialEq)]
pub enum Watched<T> {
    /// All records under the prefix, which replace any cached state. This comes first, and again if the watch falls so
    /// far behind that tombstones were compacted.
    All(Vec<Record<T>>),
    /// The latest state of each changed record. Intermediate states may be skipped.
    Changes(Vec<Change<T>>),
}

#[derive(Debug, Clone, PartialEq)]
pub enum Change<T> {
    Put(Record<T>),
    Removed { key: String, revision: u64 },
}

impl<T: DeserializeOwned> Watch<T> {
    pub(super) fn new(records: Records, prefix: &str) -> Watch<T> {
        Watch {
            records,
            prefix: prefix.to_owned(),
            cursor: None,
            value_type: PhantomData,
        }
    }

    /// Waits for the next event. Cancel-safe: after an error or a dropped future, the next call resumes without a gap.
    pub async fn next(&mut self) -> Result<Watched<T>, CallError> {
        while let Some((after_revision, after_key)) = self.cursor.clone() {
            let request = v1::ChangesRequest {
                namespace: self.records.namespace.clone(),
                prefix: self.prefix.clone(),
                after_revision,
                after_key,
                wait_ms: WAIT_MS,
            };
            let response = match self.records.client.changes(request).await {
                Err(error) if error.reason() == "COMPACTED" => break,
                response => response?,
            };
            let changes = response.changes.into_iter().map(Change::decode);
            let changes = changes.collect::<Result<Vec<_>, _>>()?;
            self.records.observe_revision(response.revision);
            self.cursor = Some((response.revision, response.last_key));
            if !changes.is_empty() {
                return Ok(Watched::Changes(changes));
            }
        }
        let (records, revision) = self.records.list_all(&self.prefix).await?;
        self.cursor = Some((revision, String::new()));
        Ok(Watched::All(records))
    }
}

impl<T: DeserializeOwned> Change<T> {
    fn decode(change: v1::Change) -> Result<Change<T>, CallError> {
        let record = change.record.unwrap_or_default();
        match change.removed {
            true => Ok(Change::Removed {
                key: record.key,
                revision: record.revision,
            }),
            false => Record::decode(record).map(Change::Put),
        }
    }
}
