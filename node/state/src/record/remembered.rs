//! Writes of the last minutes, so that a copy of one that comes later gets the answer of the first.

use std::borrow::Cow;
use std::collections::BTreeSet;

use imbl::Vector;
use serde::{Deserialize, Serialize};

use super::command::{Refused, Write};
use crate::clocks::LeaseTime;
use crate::command::{Changed, Limit, Rejection};
use crate::row::Row;
use crate::{State, hash};
use limits::{WRITE_REMEMBERED_MS, WRITE_ROW_BYTES};

/// Persisted as postcard: fields are only ever appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteRow {
    pub revision: u64,
    /// First 128 bits of BLAKE3 over namespace and request id.
    pub id: [u8; 16],
    pub body_hash: [u8; 16],
    /// When the write was applied.
    pub lease_time_ms: LeaseTime,
    pub answer: Answer,
}

/// Persisted as postcard: variants are only ever appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The write was done; these are the new values of all adds.
    Done(Box<[i64]>),
    /// Something stood in the way. A copy is told what does so when it comes.
    NotDone,
    Refused(Box<Refused>),
}

/// The id under which a write is remembered. A name has no 0 byte, so no two writes share one by accident.
pub fn id_of(write: &Write) -> [u8; 16] {
    let (namespace, request_id) = (write.namespace.as_str(), write.request_id.as_str());
    hash::of_payload(&[namespace.as_bytes(), b"\0", request_id.as_bytes()].concat())
}

/// Finds rows by their id.
#[derive(Default)]
pub struct Remembered {
    /// The first half of each id, and how many writes were remembered before it.
    places: BTreeSet<(u64, u64)>,
    /// Writes that were remembered and are forgotten again.
    gone: u64,
    bytes: u64,
}

impl Remembered {
    /// Memory that all rows take.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    fn find<'a>(&self, rows: &'a Vector<WriteRow>, id: &[u8; 16]) -> Option<&'a WriteRow> {
        let half = half(id);
        let places = self.places.range((half, 0)..=(half, u64::MAX));
        let mut rows = places.filter_map(|(_, place)| rows.get((place - self.gone) as usize));
        rows.find(|row| row.id == *id)
    }

    fn add(&mut self, row: &WriteRow, before: usize) {
        self.places
            .insert((half(&row.id), self.gone + before as u64));
        self.bytes += bytes(row);
    }

    fn remove_first(&mut self, row: &WriteRow) {
        self.places.remove(&(half(&row.id), self.gone));
        self.gone += 1;
        self.bytes -= bytes(row);
    }
}

fn half(id: &[u8; 16]) -> u64 {
    (u128::from_be_bytes(*id) >> 64) as u64
}

/// The bytes of a refusal beside its text, and of a sum that was added. Whether a write is refused depends on them, so every
/// release and every compiler has to count the same.
const REFUSED_BYTES: usize = 40;
const ADDED_BYTES: usize = 8;

fn bytes(row: &WriteRow) -> u64 {
    let more = match &row.answer {
        Answer::Done(added) => ADDED_BYTES * added.len(),
        Answer::NotDone => 0,
        Answer::Refused(refused) => REFUSED_BYTES + text_bytes(&refused.why),
    };
    WRITE_ROW_BYTES + more as u64
}

fn text_bytes(why: &Rejection) -> usize {
    match why {
        Rejection::Contradiction { why } => why.len(),
        Rejection::Full { bound } => bound.len(),
        Rejection::RecordLeaseLost { key }
        | Rejection::NotANumber { key }
        | Rejection::ChangedTwice {
            what: Changed::Record(key),
        } => key.as_str().len(),
        Rejection::Duplicate { id }
        | Rejection::TaskNotFound { id }
        | Rejection::LeaseLost { id }
        | Rejection::IdTooOld { id }
        | Rejection::ChangedTwice {
            what: Changed::Task(id),
        } => id.to_string().len(),
        Rejection::ChangedTwice {
            what: Changed::UniqueKey(key),
        } => key.len(),
        Rejection::FeatureNotActive { .. }
        | Rejection::GivenUp { .. }
        | Rejection::WrongState { .. }
        | Rejection::PayloadGone { .. }
        | Rejection::RequestIdReused { .. }
        | Rejection::Quota { .. }
        | Rejection::ParentStarted { .. }
        | Rejection::AtLimit { .. }
        | Rejection::QueueInUse { .. }
        | Rejection::ScheduleNotFound { .. }
        | Rejection::QueueFull { .. }
        | Rejection::PayloadOverQueueLimit { .. }
        | Rejection::NotAllowed(_) => 0,
    }
}

impl State {
    pub(crate) fn remembered(&self, id: &[u8; 16]) -> Option<&WriteRow> {
        let rows = &self.tables.records.writes;
        self.record_index.remembered.find(rows, id)
    }

    /// The last eighth of the room is for writes that bring nothing new, so that a store under much load can
    /// still be tidied up. What is refused here is not remembered: the same write may be sent again.
    pub(crate) fn check_room_to_remember(&self, write: &Write) -> Result<(), Rejection> {
        let most = self.bounds.writes_bytes_max;
        let most = match write.brings_data() {
            true => most - most / 8,
            false => most,
        };
        match self.record_index.remembered.bytes + WRITE_ROW_BYTES <= most {
            true => Ok(()),
            false => Err(self.at_limit(Limit::WriteBytes, most)),
        }
    }

    /// The row is newer than all others.
    pub(crate) fn remember(&mut self, row: WriteRow) {
        self.change_hash(&Row::Write(Cow::Borrowed(&row)), u128::wrapping_add);
        let records = &mut self.tables.records;
        self.record_index.remembered.add(&row, records.writes.len());
        records.writes.push_back(row);
    }

    pub(crate) fn forget_writes(&mut self) {
        for _ in 0..self.bounds.tick_items_max {
            let first = self.tables.records.writes.front();
            if first.is_none_or(|row| forgotten_at_ms(row) > self.now().lease_time_ms) {
                return;
            }
            let Some(row) = self.tables.records.writes.pop_front() else {
                return;
            };
            self.change_hash(&Row::Write(Cow::Borrowed(&row)), u128::wrapping_sub);
            self.record_index.remembered.remove_first(&row);
        }
    }

    /// The lease time at which all writes can be forgotten at once. While others come, their entries forget the
    /// old ones.
    pub(crate) fn all_writes_forgotten_at_ms(&self) -> Option<LeaseTime> {
        self.tables.records.writes.back().map(forgotten_at_ms)
    }
}

fn forgotten_at_ms(row: &WriteRow) -> LeaseTime {
    row.lease_time_ms.after(WRITE_REMEMBERED_MS)
}
