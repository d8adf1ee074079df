//! Finds recent transactions by their request id, which makes them idempotent.

use std::collections::BTreeSet;

use imbl::Vector;

use crate::model::{Changed, Rejection, WriteOutcome, WriteRow};
use limits::WRITE_ROW_BYTES;

/// Finds rows by their id.
#[derive(Default)]
pub struct RecentWrites {
    /// The first half of each id, and how many writes were remembered before it.
    places: BTreeSet<(u64, u64)>,
    /// Writes that were remembered and are compacted again.
    gone: u64,
    bytes: u64,
}

impl RecentWrites {
    /// Memory that all rows take.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn find<'a>(
        &self,
        rows: &'a Vector<WriteRow>,
        id: &[u8; 16],
    ) -> Option<&'a WriteRow> {
        let id_prefix = id_prefix(id);
        let places = self.places.range((id_prefix, 0)..=(id_prefix, u64::MAX));
        let mut rows = places.filter_map(|(_, place)| rows.get((place - self.gone) as usize));
        rows.find(|row| row.id == *id)
    }

    pub(crate) fn add(&mut self, row: &WriteRow, before: usize) {
        self.places
            .insert((id_prefix(&row.id), self.gone + before as u64));
        self.bytes += bytes(row);
    }

    pub(crate) fn remove_first(&mut self, row: &WriteRow) {
        self.places.remove(&(id_prefix(&row.id), self.gone));
        self.gone += 1;
        self.bytes -= bytes(row);
    }
}

fn id_prefix(id: &[u8; 16]) -> u64 {
    (u128::from_be_bytes(*id) >> 64) as u64
}

/// The bytes of a refusal beside its text, and of a sum that was added. Whether a write is refused depends on them, so every
/// release and every compiler has to count the same.
const REFUSED_BYTES: usize = 40;

const ADDED_BYTES: usize = 8;

fn bytes(row: &WriteRow) -> u64 {
    let more = match &row.answer {
        WriteOutcome::Done(added) => ADDED_BYTES * added.len(),
        WriteOutcome::NotDone => 0,
        WriteOutcome::Refused(refused) => REFUSED_BYTES + text_bytes(&refused.why),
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
        | Rejection::AlreadyEnded { .. }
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
