//! What follows from the rows, in a form in which tests compare it with what a reload makes of the same rows.

use hashbrown::HashTable;

use crate::index::{RecordIndex, TaskIdIndex, TaskIndex};
use crate::model::RecordRow;

impl<S> TaskIdIndex<S> {
    pub fn len(&self) -> usize {
        self.shards.iter().map(HashTable::len).sum()
    }
}

impl TaskIndex {
    /// Everything but the hash maps, to compare with an index that was rebuilt.
    pub fn facts(&self) -> impl PartialEq + std::fmt::Debug + use<> {
        let queues: Vec<_> = self
            .queues
            .iter()
            .map(|queue| {
                let lists = (
                    queue.available.clone(),
                    queue.tasks.clone(),
                    queue.finished.clone(),
                    queue.groups.clone(),
                    (queue.rules.clone(), queue.starts_again_ms),
                );
                (
                    queue.namespace,
                    lists,
                    queue.counts,
                    (queue.payload_bytes, queue.unfinished_bytes),
                )
            })
            .collect();
        let lists = (
            self.due.clone(),
            self.leases.clone(),
            self.finished.clone(),
            self.claims.clone(),
            self.delays.clone(),
            self.ended_with_payload.clone(),
            self.keys.clone(),
            (self.kept_until.clone(), self.starts_again.clone()),
            (self.namespace_numbers.clone(), self.queue_numbers.clone()),
            (self.empty.clone(), self.results.clone()),
            self.expirations.clone(),
        );
        (
            queues,
            self.ids.len(),
            lists,
            (self.payload_bytes, self.ended_payload_bytes),
            self.kept_bytes,
        )
    }
}

impl RecordIndex {
    /// Everything that is rebuilt, to compare.
    pub fn facts(&self) -> impl PartialEq + std::fmt::Debug + use<> {
        let changes: Vec<RecordRow> = self.changes.iter().map(|row| (**row).clone()).collect();
        let tombstones: Vec<u64> = self.tombstones.iter().map(|row| row.revision).collect();
        let ends: Vec<String> = self.ends.iter().map(|row| row.key().into()).collect();
        let leases: Vec<String> = self.leases.iter().map(|row| row.key().into()).collect();
        let sums = (self.bytes, self.tombstone_bytes, self.remembered.bytes());
        (changes, tombstones, ends, leases, sums)
    }
}
