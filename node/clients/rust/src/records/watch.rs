//! Follows the records under a prefix, from whichever member answers.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;

use crate::error::CallError;
use crate::records::{Record, Records};
use crate::v1;

/// How long one request waits for a change.
const WAIT_MS: u64 = 30_000;

/// The records under a prefix, and then their changes.
#[derive(Debug)]
pub struct Watch<T> {
    records: Records,
    prefix: String,
    /// The revision, and the key within it, after which the next request continues. `None` before the first list.
    after: Option<(u64, String)>,
    of: PhantomData<fn() -> T>,
}

/// The records or changes that a watch has seen.
#[derive(Debug, Clone, PartialEq)]
pub enum Watched<T> {
    /// All records under the prefix. This comes first, and again if the store no longer knows what was removed since
    /// the last answer. The caller must forget all records that are not in here.
    All(Vec<Record<T>>),
    /// The newest state of each record that has changed. States in between may be missing.
    Changes(Vec<Change<T>>),
}

#[derive(Debug, Clone, PartialEq)]
pub enum Change<T> {
    Put(Record<T>),
    Removed { key: String, revision: u64 },
}

impl<T: DeserializeOwned> Watch<T> {
    pub(crate) fn new(records: Records, prefix: &str) -> Watch<T> {
        Watch {
            records,
            prefix: prefix.to_owned(),
            after: None,
            of: PhantomData,
        }
    }

    /// Waits for something new. After an error, or if this future is dropped, the next call continues where the
    /// last answer ended.
    pub async fn next(&mut self) -> Result<Watched<T>, CallError> {
        while let Some((after_revision, after_key)) = self.after.clone() {
            let request = v1::ChangesRequest {
                namespace: self.records.namespace.clone(),
                prefix: self.prefix.clone(),
                after_revision,
                after_key,
                wait_ms: WAIT_MS,
            };
            let answer = match self.records.client.changes(request).await {
                Err(error) if error.reason() == "COMPACTED" => break,
                answer => answer?,
            };
            let changes = answer.changes.into_iter().map(Change::read);
            let changes = changes.collect::<Result<Vec<_>, _>>()?;
            self.records.saw(answer.revision);
            self.after = Some((answer.revision, answer.last_key));
            if !changes.is_empty() {
                return Ok(Watched::Changes(changes));
            }
        }
        let (records, revision) = self.records.list_all(&self.prefix).await?;
        self.after = Some((revision, String::new()));
        Ok(Watched::All(records))
    }
}

impl<T: DeserializeOwned> Change<T> {
    fn read(change: v1::Change) -> Result<Change<T>, CallError> {
        let record = change.record.unwrap_or_default();
        match change.removed {
            true => Ok(Change::Removed {
                key: record.key,
                revision: record.revision,
            }),
            false => Record::read(record).map(Change::Put),
        }
    }
}
