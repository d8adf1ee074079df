//! The details that few tasks have: labels, limits of time, progress, and the fields that the store only carries.

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use taskstore_api::v1;

use super::carried;
use super::carried::Carried;
use crate::model::clocks::{LeaseTime, WallTime};
use crate::model::numbers::Seq;
use limits::{DETAILS_BYTES_BESIDE, LABEL_BYTES_BESIDE};

/// Persisted as a `v1::NewTask` with only these fields. So a new field changes no row or hash of a task without it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Details {
    pub(crate) labels: Box<[Box<str>]>,
    /// 0: no limit.
    pub(crate) run_ms_max: u64,
    /// `NONE`: never.
    pub(crate) start_by_ms: WallTime,
    carried: Carried,
}

/// Persisted as postcard: fields are only ever appended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DetailsRow {
    pub seq: Seq,
    pub details: Details,
    /// The progress that a worker has reported last.
    pub progress: Box<str>,
    /// When the running attempt has to be over; `NONE`: no limit.
    pub run_until_ms: LeaseTime,
}

impl Details {
    /// Returns the details of a new task, if it has any. `carried` comes from the bytes of the same message.
    pub fn of(task: &v1::NewTask, carried: Carried) -> Option<Box<Details>> {
        let details = Details {
            labels: task.labels.iter().map(|label| label[..].into()).collect(),
            run_ms_max: task.run_ms_max,
            start_by_ms: WallTime(task.start_by_ms),
            carried,
        };
        (details != Details::default()).then(|| Box::new(details))
    }

    /// Returns the fields that decide, encoded. Without any, the task behaves like one without details.
    pub fn encode_typed(&self) -> Vec<u8> {
        let Details {
            labels,
            run_ms_max,
            start_by_ms,
            carried: _,
        } = self;
        let message = v1::NewTask {
            labels: labels.iter().map(|label| label.to_string()).collect(),
            run_ms_max: *run_ms_max,
            start_by_ms: start_by_ms.0,
            ..v1::NewTask::default()
        };
        message.encode_to_vec()
    }

    /// The bytes of labels and carried fields, as limits count them.
    pub fn bytes(&self) -> usize {
        let labels = self.labels.iter();
        let labels: usize = labels.map(|label| label.len() + LABEL_BYTES_BESIDE).sum();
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
        let task = carried::decode_rest(&message).map_err(de::Error::custom)?;
        Ok(*Details::of(&task, Carried::of(&message)).unwrap_or_default())
    }
}

impl DetailsRow {
    /// Puts the details into the message of their task, and returns the fields that are only carried.
    pub(crate) fn view(&self, task: &mut v1::Task) -> Carried {
        let Details {
            labels,
            run_ms_max,
            start_by_ms,
            carried,
        } = &self.details;
        task.labels = labels.iter().map(|label| label.to_string()).collect();
        (task.run_ms_max, task.start_by_ms) = (*run_ms_max, start_by_ms.0);
        task.progress = self.progress.to_string();
        carried.clone()
    }

    /// The memory that the row takes, about.
    pub fn bytes(&self) -> u64 {
        (self.details.bytes() + self.progress.len()) as u64 + DETAILS_BYTES_BESIDE
    }
}
