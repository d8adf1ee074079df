//! The envelopes of single-message and batch actions. A batch result refers to its entry by id.

use std::collections::HashSet;

use serde::{Deserialize, Serialize};

use super::error::{BatchError, ErrorCode, SqsError, SqsResult};

const ENTRIES_MAX: usize = 10;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Single<T> {
    pub queue_url: String,
    #[serde(flatten)]
    pub content: T,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Batch<T> {
    pub queue_url: String,
    #[serde(default = "Vec::new")]
    pub entries: Vec<Entry<T>>,
}

#[derive(Deserialize, Serialize)]
pub struct Entry<T> {
    #[serde(rename = "Id")]
    pub id: String,
    #[serde(flatten)]
    pub content: T,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Results<T> {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    successful: Vec<Entry<T>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    failed: Vec<BatchError>,
}

/// An empty JSON object.
#[derive(Serialize)]
pub struct Empty {}

impl<T> Batch<T> {
    /// Validates the batch and splits it into ids and entries. `name` is the SQS type name of an entry.
    pub fn checked(self, name: &str) -> SqsResult<(Vec<String>, Vec<T>)> {
        let count = self.entries.len();
        if count == 0 {
            let message = format!("There should be at least one {name} in the request.");
            return Err(SqsError::new(ErrorCode::EmptyBatchRequest, message));
        }
        if count > ENTRIES_MAX {
            let message = format!(
                "Maximum number of entries per request are {ENTRIES_MAX}. You have sent {count}."
            );
            return Err(SqsError::new(
                ErrorCode::TooManyEntriesInBatchRequest,
                message,
            ));
        }
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        let mut known = HashSet::new();
        for Entry { id, .. } in &self.entries {
            if !(1..=80).contains(&id.len()) || !id.bytes().all(allowed) {
                return Err(SqsError::new(
                    ErrorCode::InvalidBatchEntryId,
                    "A batch entry id can only contain alphanumeric characters, hyphens and underscores. It can be at \
                     most 80 letters long.",
                ));
            }
            if !known.insert(id) {
                let message = format!("Id {id} repeated.");
                return Err(SqsError::new(ErrorCode::BatchEntryIdsNotDistinct, message));
            }
        }
        let entries = self.entries.into_iter();
        Ok(entries.map(|entry| (entry.id, entry.content)).unzip())
    }
}

impl<T> Results<T> {
    pub fn new(ids: Vec<String>, results: Vec<SqsResult<T>>) -> Results<T> {
        let (mut successful, mut failed) = (Vec::new(), Vec::new());
        for (id, result) in ids.into_iter().zip(results) {
            match result {
                Ok(content) => successful.push(Entry { id, content }),
                Err(error) => failed.push(error.into_entry(id)),
            }
        }
        Results { successful, failed }
    }
}
