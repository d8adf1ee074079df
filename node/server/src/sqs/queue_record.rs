//! A queue is a record with its attributes and tags. A queue exists as long as its record does.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use taskstore_api::v1;

use super::attributes::{self, Attributes};
use super::context::{Ask, Place};
use super::error::{Fault, Kind};
use crate::error::{Case, Problem};

/// The prefix of the records of queues.
pub const KEYS: &str = "sqs/queues/";

/// The value of a queue's record, as JSON.
#[derive(Default, Serialize, Deserialize)]
pub struct Settings {
    pub created_ms: u64,
    /// Unix time in seconds.
    pub modified: u64,
    pub attributes: Attributes,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
}

pub struct Queue {
    pub place: Place,
    pub settings: Settings,
    /// The revision of the record, or 0 if there is none yet.
    pub revision: u64,
}

impl Queue {
    pub fn number(&self, name: &str) -> u64 {
        attributes::number(&self.settings.attributes, name)
    }

    pub fn is_fifo(&self) -> bool {
        attributes::is_fifo(&self.settings.attributes)
    }

    /// Returns an attribute that somebody has set.
    pub fn set(&self, name: &str) -> Option<&str> {
        self.settings.attributes.get(name).map(String::as_str)
    }

    pub fn redrive(&self) -> Option<attributes::Redrive> {
        attributes::redrive_of(&self.settings.attributes)
    }
}

/// Returns a queue as this member knows it, which may be as it was a moment ago.
pub async fn find(ask: &Ask<'_>, url: &str) -> Result<Queue, Fault> {
    let place = ask.address.at(url);
    match read(ask, &place, Some(0)).await? {
        Some(queue) => Ok(queue),
        // This member may not have heard of a new queue yet.
        None => newest(ask, &place).await,
    }
}

pub async fn newest(ask: &Ask<'_>, place: &Place) -> Result<Queue, Fault> {
    let queue = read(ask, place, None).await?;
    queue.ok_or_else(|| {
        Fault::new(
            Kind::QueueDoesNotExist,
            "The specified queue does not exist.",
        )
    })
}

pub async fn read(
    ask: &Ask<'_>,
    place: &Place,
    min_revision: Option<u64>,
) -> Result<Option<Queue>, Problem> {
    let request = v1::GetRecordsRequest {
        namespace: place.namespace.clone(),
        keys: vec![key(place)],
        min_revision,
    };
    let found = ask.call(request).await?.records.pop();
    Ok(found.map(|record| Queue {
        place: place.clone(),
        // Somebody else may have written the record. Then all defaults hold.
        settings: serde_json::from_slice(&record.value).unwrap_or_default(),
        revision: record.revision,
    }))
}

pub fn key(place: &Place) -> String {
    format!("{KEYS}{}", place.queue)
}

/// Writes the record of a queue, unless it has changed since it was read. Returns whether it was written.
pub async fn write(ask: &Ask<'_>, queue: &Queue) -> Result<bool, Problem> {
    let value = serde_json::to_vec(&queue.settings).expect("settings serialize to JSON");
    let request = v1::PutRecordRequest {
        namespace: queue.place.namespace.clone(),
        key: key(&queue.place),
        value: value.into(),
        if_revision: Some(queue.revision),
        ..v1::PutRecordRequest::default()
    };
    match ask.call(request).await {
        Ok(_) => Ok(true),
        Err(problem) if problem.case == Case::RevisionMismatch => Ok(false),
        Err(problem) => Err(problem),
    }
}
