//! Orders over the rows of records. All of it follows from the tables and is rebuilt when a snapshot is loaded.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::order::{ByAge, ByDeadline, ByEnd, ByRevision, Sorted};
use super::remembered::Remembered;
use super::row::RecordRow;
use crate::clocks::{DelayTime, LeaseTime};
use crate::id::Key;
use crate::numbers::NamespaceId;
use crate::task::index::Way;
use limits::MARK_BYTES_BESIDE;

#[derive(Default)]
pub(crate) struct RecordIndex {
    /// Records and marks.
    pub changes: Sorted<ByRevision>,
    pub marks: Sorted<ByAge>,
    /// Free records with an end.
    pub ends: Sorted<ByEnd>,
    pub leases: Sorted<ByDeadline>,
    /// Bytes of the keys and values of all records.
    pub bytes: u64,
    /// Memory that marks take.
    pub marks_bytes: u64,
    pub remembered: Remembered,
    /// Namespaces and keys that changed since they were last asked for.
    pub touched: BTreeSet<(NamespaceId, Key)>,
}

impl RecordIndex {
    /// Takes a row into all orders, or out of them.
    pub fn place(&mut self, way: Way, row: &Arc<RecordRow>) {
        self.changes.place(way, row);
        if row.removed {
            self.marks.place(way, row);
            way.count(&mut self.marks_bytes, mark_bytes(row));
            return;
        }
        way.count(&mut self.bytes, row.bytes());
        if row.lease.is_some() {
            self.leases.place(way, row);
        } else if row.end_ms != DelayTime::NONE {
            self.ends.place(way, row);
        }
    }

    pub fn first_deadline_ms(&self) -> Option<LeaseTime> {
        let lease = self.leases.first()?.lease.as_ref()?;
        Some(lease.deadline_ms)
    }
}

fn mark_bytes(row: &RecordRow) -> u64 {
    MARK_BYTES_BESIDE + row.bytes()
}
