//! The completed tasks that still have their payloads. They are charged to no namespace, and take only spare storage.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::{Direction, QueueId, Seq, TaskRow};
use crate::queue::SeqSet;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct KeptPayloads {
    queues: BTreeMap<QueueId, (u64, SeqSet)>,
    by_size: BTreeSet<(u64, QueueId)>,
    pub bytes: u64,
}

impl KeptPayloads {
    pub fn track(&mut self, direction: Direction, row: &TaskRow) {
        let (bytes, tasks) = self.queues.entry(row.queue).or_default();
        self.by_size.remove(&(*bytes, row.queue));
        direction.count(bytes, row.payload_bytes.into());
        direction.count(&mut self.bytes, row.payload_bytes.into());
        tasks.track(direction, row.seq);
        match tasks.is_empty() {
            true => _ = self.queues.remove(&row.queue),
            false => _ = self.by_size.insert((*bytes, row.queue)),
        }
    }

    /// The oldest task of the queue that keeps most.
    pub fn next_to_evict(&self) -> Option<Seq> {
        let (_, queue) = self.by_size.last()?;
        let (_, tasks) = self.queues.get(queue)?;
        tasks.after(0).next()
    }
}
