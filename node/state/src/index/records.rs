//! Indexes records by revision, TTL and lease deadline.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::recent_writes::RecentWrites;
use crate::format::{ByAge, ByDeadline, ByExpiry, ByRevision, SortedRecords};
use crate::model::{DelayTime, Direction, Key, LeaseTime, NamespaceId, RecordRow};
use limits::TOMBSTONE_OVERHEAD_BYTES;

#[derive(Default)]
pub(crate) struct RecordIndex {
    /// Records and tombstones.
    pub changes: SortedRecords<ByRevision>,
    pub tombstones: SortedRecords<ByAge>,
    /// Unleased records with a TTL.
    pub expirations: SortedRecords<ByExpiry>,
    pub leases: SortedRecords<ByDeadline>,
    /// The total size of all keys and values.
    pub bytes: u64,
    /// The memory that tombstones use.
    pub tombstone_bytes: u64,
    pub recent_writes: RecentWrites,
    /// Keys that have changed since the last `take_changed_records`.
    pub changed: BTreeSet<(NamespaceId, Key)>,
}

impl RecordIndex {
    /// Adds a row to all indexes, or removes it.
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
            self.expirations.track(direction, row);
        }
    }

    pub fn first_deadline_ms(&self) -> Option<LeaseTime> {
        let lease = self.leases.first()?.lease.as_ref()?;
        Some(lease.deadline_ms)
    }
}

fn tombstone_bytes(row: &RecordRow) -> u64 {
    TOMBSTONE_OVERHEAD_BYTES + row.bytes()
}
