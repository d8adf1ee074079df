//! The estimate of the state's memory that the leader's memory guard uses below feature level 7. It stays as it was at
//! level 6, so that upgrading a member evicts nothing more.

use crate::data::State;

// Memory per row with its index entries, measured with mimalloc and rounded up. Ids, unique keys and group names are
// assumed to be about as long as a UUID.
/// A completed task. A waiting one takes a third less, but needs room to complete.
const TASK_BYTES: u64 = 330;
const UNIQUE_KEY_BYTES: u64 = 250;
/// A task's membership in a group, or its link to a parent.
const LINK_BYTES: u64 = 190;
const GROUP_BYTES: u64 = 870;
const PARENT_BYTES: u64 = 100;
const QUEUE_BYTES: u64 = 1_500;
// These exclude the sizes that the state tracks.
const DETAILS_BYTES: u64 = 50;
const RECORD_BYTES: u64 = 250;
const SCHEDULE_BYTES: u64 = 400;

impl State {
    /// The approximate memory of all rows and indexes, excluding payloads. It is the same on every member, and unlike
    /// resident memory it falls as soon as rows are deleted.
    pub fn estimated_memory_bytes(&self) -> u64 {
        let (tables, records) = (&self.tables, &self.record_index);
        let rows = [
            (tables.tasks.len(), TASK_BYTES),
            (tables.keys.len(), UNIQUE_KEY_BYTES),
            (tables.links.len(), LINK_BYTES),
            (tables.turns.len(), GROUP_BYTES),
            (tables.parents.len(), PARENT_BYTES),
            (tables.queues.len(), QUEUE_BYTES),
            (tables.details.len(), DETAILS_BYTES),
            (tables.records.live.len(), RECORD_BYTES),
            (tables.schedules.len(), SCHEDULE_BYTES),
        ];
        let rows: u64 = rows.iter().map(|(rows, bytes)| *rows as u64 * bytes).sum();
        rows + self.index.result_bytes
            + tables.errors.bytes()
            + tables.details.bytes()
            + tables.schedules.bytes()
            + records.bytes
            + records.tombstone_bytes
            + records.recent_writes.bytes()
    }
}
