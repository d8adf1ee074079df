//! The details that few tasks have: labels, limits of time, progress, and the fields that the store only carries.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use taskstore_api::v1;

use super::carried::{self, Carried};
use super::failure;
use super::settle::SettlePlan;
use crate::State;
use crate::clocks::{LeaseTime, WallTime};
use crate::command::{Limit, Rejection, Settle, SettleAction};
use crate::numbers::Seq;
use limits::{DETAILS_BYTES_BESIDE, LABEL_BYTES_BESIDE};

/// The end of an attempt that may take any time.
const NO_LIMIT: LeaseTime = LeaseTime(u64::MAX);

/// Persisted as a `v1::NewTask` with only these fields. So a new field changes no row or hash of a task without it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Details {
    labels: Box<[Box<str>]>,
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
    pub fn deciding(&self) -> Vec<u8> {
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
        to.serialize_bytes(&[&self.deciding(), self.carried.bytes()].concat())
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
    pub(super) fn show(&self, task: &mut v1::Task) -> Carried {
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

impl State {
    /// Adds the details of a task that was just created or loaded.
    pub(crate) fn insert_details(&mut self, row: DetailsRow) {
        let seq = row.seq;
        self.set_details(row);
        self.index_expiration(seq);
    }

    pub(super) fn set_details(&mut self, row: DetailsRow) {
        self.tables.details.set(row, &mut self.scratch);
    }

    pub(super) fn details(&self, seq: Seq) -> Option<&Arc<DetailsRow>> {
        self.tables.details.get(&seq)
    }

    /// Refuses the details of a new task if those of all tasks have reached their limit.
    pub(super) fn check_room_for_details(&self) -> Result<(), Rejection> {
        let most = self.bounds.details_bytes_max;
        match self.tables.details.bytes() < most {
            true => Ok(()),
            false => Err(self.at_limit(Limit::DetailsBytes, most)),
        }
    }

    pub(super) fn has_labels(&self, seq: Seq, labels: &[String]) -> bool {
        if labels.is_empty() {
            return true;
        }
        let Some(found) = self.details(seq) else {
            return false;
        };
        let has = |label: &String| found.details.labels.iter().any(|own| **own == **label);
        labels.iter().all(has)
    }

    /// Begins an attempt, and returns its `run_until_ms`.
    pub(super) fn begin_run(&mut self, seq: Seq) -> LeaseTime {
        let Some(found) = self
            .details(seq)
            .filter(|found| found.details.run_ms_max > 0)
        else {
            return NO_LIMIT;
        };
        let run_until_ms = self.now().lease_time_ms.after(found.details.run_ms_max);
        self.set_details(DetailsRow {
            run_until_ms,
            ..DetailsRow::clone(found)
        });
        run_until_ms
    }

    /// When the running attempt has to be over.
    pub(super) fn run_until_ms(&self, seq: Seq) -> LeaseTime {
        match self.details(seq).map(|found| found.run_until_ms) {
            None | Some(LeaseTime::NONE) => NO_LIMIT,
            Some(until_ms) => until_ms,
        }
    }

    /// Ends an attempt that takes too long, as if it had failed. Returns whether it does.
    pub(super) fn end_long_run(&mut self, seq: Seq) -> bool {
        if self.run_until_ms(seq) > self.now().lease_time_ms {
            return false;
        }
        let fail = SettlePlan::Now {
            seq,
            action: SettleAction::Fail {
                error: failure::RAN_TOO_LONG.into(),
                retry_after_ms: None,
                discard: false,
            },
        };
        Settle::act(self, fail);
        true
    }

    /// Keeps the progress that a worker reports. A store without room for it keeps the report before.
    pub(super) fn set_progress(&mut self, seq: Seq, progress: &str) {
        if progress.is_empty() || self.check_room_for_details().is_err() {
            return;
        }
        let before = self.details(seq);
        let before = before.map_or_else(DetailsRow::default, |row| DetailsRow::clone(row));
        self.set_details(DetailsRow {
            seq,
            progress: progress.into(),
            ..before
        });
    }
}
