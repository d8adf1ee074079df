//! Finds recent transactions by their request id, which makes them idempotent.

use std::collections::BTreeSet;

use imbl::Vector;

use crate::model::{Changed, Rejection, WriteOutcome, WriteRow};
use limits::WRITE_ROW_BYTES;

/// The fixed size of a rejection, and of the result of an add. They decide whether a transaction is rejected, so they
/// must be the same for every release and compiler.
const REJECTION_BYTES: usize = 40;

const ADDED_BYTES: usize = 8;

const SHORTAGE_BYTES: usize = 200;

#[derive(Default)]
pub struct RecentWrites {
    /// The first half of each id, and the row's position among all transactions ever stored.
    pub(crate) positions: BTreeSet<(u64, u64)>,
    /// The number of rows that have been removed from the front.
    pub(crate) expired: u64,
    pub(crate) bytes: u64,
}

impl RecentWrites {
    /// The memory that the rows use.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn find<'a>(
        &self,
        rows: &'a Vector<WriteRow>,
        id: &[u8; 16],
    ) -> Option<&'a WriteRow> {
        let id_prefix = id_prefix(id);
        let positions = self.positions.range((id_prefix, 0)..=(id_prefix, u64::MAX));
        let mut rows =
            positions.filter_map(|(_, position)| rows.get((position - self.expired) as usize));
        rows.find(|row| row.id == *id)
    }

    pub(crate) fn add(&mut self, row: &WriteRow, before: usize) {
        self.positions
            .insert((id_prefix(&row.id), self.expired + before as u64));
        self.bytes += bytes(row);
    }

    pub(crate) fn remove_first(&mut self, row: &WriteRow) {
        self.positions.remove(&(id_prefix(&row.id), self.expired));
        self.expired += 1;
        self.bytes -= bytes(row);
    }
}

fn id_prefix(id: &[u8; 16]) -> u64 {
    (u128::from_be_bytes(*id) >> 64) as u64
}

pub(crate) fn bytes(row: &WriteRow) -> u64 {
    let extra = match &row.outcome {
        WriteOutcome::Done(added) => ADDED_BYTES * added.len(),
        WriteOutcome::NotDone => 0,
        WriteOutcome::Rejected(rejected) => REJECTION_BYTES + text_bytes(&rejected.rejection),
    };
    WRITE_ROW_BYTES + extra as u64
}

fn text_bytes(rejection: &Rejection) -> usize {
    match rejection {
        Rejection::Contradiction { message } => message.len(),
        Rejection::Full { bound } => bound.len(),
        Rejection::RecordLeaseLost { key }
        | Rejection::NotANumber { key }
        | Rejection::ChangedTwice {
            what: Changed::Record(key),
        } => key.as_str().len(),
        Rejection::Duplicate { id }
        | Rejection::TaskNotFound { id }
        | Rejection::LeaseLost { id }
        | Rejection::LeaseCancelled { id }
        | Rejection::IdTooOld { id }
        | Rejection::ChangedTwice {
            what: Changed::Task(id),
        } => id.to_string().len(),
        Rejection::ChangedTwice {
            what: Changed::UniqueKey(key),
        } => key.len(),
        Rejection::NoSpace(_) => SHORTAGE_BYTES,
        Rejection::FeatureNotActive { .. }
        | Rejection::AlreadyEnded { .. }
        | Rejection::WrongState { .. }
        | Rejection::NeedsSuccess { .. }
        | Rejection::PayloadGone { .. }
        | Rejection::RequestIdReused { .. }
        | Rejection::Quota { .. }
        | Rejection::ParentStarted { .. }
        | Rejection::AtLimit { .. }
        | Rejection::QueueInUse { .. }
        | Rejection::ScheduleNotFound { .. }
        | Rejection::QueueFull { .. }
        | Rejection::PayloadOverQueueLimit { .. }
        | Rejection::NamespaceMoved { .. }
        | Rejection::NamespaceNotServed { .. }
        | Rejection::NamespaceNotMoved { .. }
        | Rejection::SettingsConflict(_)
        | Rejection::TaskChanged { .. }
        | Rejection::StepFinal { .. }
        | Rejection::CancelledLater { .. }
        | Rejection::WorkflowLive { .. }
        | Rejection::QueueHasSteps { .. }
        | Rejection::NotAllowed(_) => 0,
    }
}
