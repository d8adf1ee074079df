//! Orders over the rows of records. All of it follows from the tables and is rebuilt when a snapshot is loaded.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::recent_writes::RecentWrites;
use crate::format::{ByAge, ByDeadline, ByExpiry, ByRevision, SortedRecords};
use crate::model::{DelayTime, Direction, Key, LeaseTime, NamespaceId, RecordRow};
use limits::MARK_BYTES_BESIDE;

#[derive(Default)]
pub(crate) struct RecordIndex {
    /// Records and tombstones.
    pub changes: SortedRecords<ByRevision>,
    pub tombstones: SortedRecords<ByAge>,
    /// Free records with an end.
    pub ends: SortedRecords<ByExpiry>,
    pub leases: SortedRecords<ByDeadline>,
    /// Bytes of the keys and values of all records.
    pub bytes: u64,
    /// Memory that tombstones take.
    pub tombstone_bytes: u64,
    pub remembered: RecentWrites,
    /// Namespaces and keys that changed since they were last asked for.
    pub touched: BTreeSet<(NamespaceId, Key)>,
}

impl RecordIndex {
    /// Takes a row into all orders, or out of them.
    pub fn track(&mut self, direction: Direction, row: &Arc<RecordRow>) {
        self.changes.track(direction, row);
        if row.removed {
            self.tombstones.track(direction, row);
            direction.count(&mut self.tombstone_bytes, tombstone_bytes(row));
            return;
        }
        direction.count(&mut self.bytes, row.bytes());
        if row.lease.is_some() {
            self.leases.track(direction, row);
        } else if row.end_ms != DelayTime::NONE {
            self.ends.track(direction, row);
        }
    }

    pub fn first_deadline_ms(&self) -> Option<LeaseTime> {
        let lease = self.leases.first()?.lease.as_ref()?;
        Some(lease.deadline_ms)
    }
}

fn tombstone_bytes(row: &RecordRow) -> u64 {
    MARK_BYTES_BESIDE + row.bytes()
}
