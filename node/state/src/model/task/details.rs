//! Optional task details: labels, timeout, expiration, progress and carried fields.

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use taskstore_proto::v1;

use crate::model::{Carried, LeaseTime, WallTime, carried};
use limits::{DETAILS_OVERHEAD_BYTES, LABEL_OVERHEAD_BYTES};

/// Persisted as a `v1::NewTask` with only these fields, so a new field does not change the hash of tasks that omit it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Details {
    pub(crate) labels: Box<[Box<str>]>,
    /// The timeout of each attempt, or 0.
    pub(crate) timeout_ms: u64,
    /// The expiration, or `NONE`.
    pub(crate) expires_ms: WallTime,
    /// The task runs only if all its children complete. Only in `legacy_workflows`.
    pub needs_success: bool,
    carried: Carried,
}

impl Details {
    /// Returns a new task's details, if it has any. `carried` must come from the same message.
    pub fn of(task: &v1::NewTask, carried: Carried) -> Option<Box<Details>> {
        let details = Details {
            labels: task.labels.iter().map(|label| label[..].into()).collect(),
            timeout_ms: task.timeout_ms,
            expires_ms: WallTime(task.expires_ms),
            needs_success: task.needs_success,
            carried,
        };
        (details != Details::default()).then(|| Box::new(details))
    }

    /// Encodes the fields that affect behaviour. If the result is empty, the task behaves like one without details.
    pub fn encode_typed(&self) -> Vec<u8> {
        let Details {
            labels,
            timeout_ms,
            expires_ms,
            needs_success,
            carried: _,
        } = self;
        let message = v1::NewTask {
            labels: labels.iter().map(|label| label.to_string()).collect(),
            timeout_ms: *timeout_ms,
            expires_ms: expires_ms.0,
            needs_success: *needs_success,
            ..v1::NewTask::default()
        };
        message.encode_to_vec()
    }

    /// The size of the labels and carried fields, as counted against limits.
    pub fn bytes(&self) -> usize {
        let labels = self.labels.iter();
        let labels: usize = labels.map(|label| label.len() + LABEL_OVERHEAD_BYTES).sum();
        labels + self.carried.bytes().len()
    }
}

impl Serialize for Details {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(&[&self.encode_typed(), self.carried.bytes()].concat())
    }
}

impl<'de> Deserialize<'de> for Details {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Details, D::Error> {
        let message = Bytes::deserialize(from)?;
        let task = carried::decode_typed(&message).map_err(de::Error::custom)?;
        Ok(*Details::of(&task, Carried::of(&message)).unwrap_or_default())
    }
}

/// Persisted as postcard: only append fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DetailsRow {
    pub details: Details,
    /// The last progress that a worker reported.
    pub progress: Box<str>,
    /// When the current attempt times out, or `NONE`.
    pub run_until_ms: LeaseTime,
}

impl DetailsRow {
    /// Copies the details into `task`, and returns the carried fields.
    pub(crate) fn view(&self, task: &mut v1::Task) -> Carried {
        let Details {
            labels,
            timeout_ms,
            expires_ms,
            needs_success,
            carried,
        } = &self.details;
        task.needs_success = *needs_success;
        task.labels = labels.iter().map(|label| label.to_string()).collect();
        (task.timeout_ms, task.expires_ms) = (*timeout_ms, expires_ms.0);
        task.progress = self.progress.to_string();
        carried.clone()
    }

    /// The row's approximate memory use.
    pub fn bytes(&self) -> u64 {
        (self.details.bytes() + self.progress.len()) as u64 + DETAILS_OVERHEAD_BYTES
    }
}
