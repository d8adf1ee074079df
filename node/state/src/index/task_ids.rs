//! Finds tasks by id without storing the id twice. A slot holds part of the id's hash and the task's `seq`, and the row
//! confirms the match.

use std::hash::{BuildHasher, RandomState};

use hashbrown::HashTable;

use crate::model::{NamespaceId, Seq, TaskId};

/// Resizing one table with millions of entries would stall apply. Shards resize one at a time.
const SHARDS: usize = 256;

pub const SEQ_MAX: u64 = (1 << 48) - 1;

/// The low 16 bits of the hash, then 48 bits of `seq`. That is enough of the hash to move a slot to a larger table
/// without reading its row.
#[derive(Clone, Copy)]
pub struct Slot(u64);

impl Slot {
    fn new(hash: u64, seq: Seq) -> Slot {
        debug_assert!(seq.0 <= SEQ_MAX);
        Slot(hash << 48 | seq.0)
    }

    fn seq(self) -> Seq {
        Seq(self.0 & SEQ_MAX)
    }

    /// The table uses both the low and the high bits of a hash.
    fn spread(self) -> u64 {
        (self.0 >> 48) * 0x0001_0001_0001_0001
    }

    fn has_hash_of(self, other: Slot) -> bool {
        self.0 >> 48 == other.0 >> 48
    }
}

/// Never iterated, because hash order differs between members.
pub(crate) struct TaskIdIndex<S = RandomState> {
    pub shards: Vec<HashTable<Slot>>,
    pub hasher: S,
}

impl<S: BuildHasher + Default> Default for TaskIdIndex<S> {
    fn default() -> TaskIdIndex<S> {
        TaskIdIndex {
            shards: (0..SHARDS).map(|_| HashTable::new()).collect(),
            hasher: S::default(),
        }
    }
}

impl<S: BuildHasher> TaskIdIndex<S> {
    /// `matches` resolves hash collisions.
    pub fn find<T>(
        &self,
        namespace: NamespaceId,
        id: &TaskId,
        matches: impl Fn(Seq) -> Option<T>,
    ) -> Option<T> {
        let (shard, wanted) = self.slot(namespace, id, Seq::MIN);
        let mut found = None;
        self.shards[shard].find(wanted.spread(), |slot| {
            if slot.has_hash_of(wanted) {
                found = matches(slot.seq());
            }
            found.is_some()
        });
        found
    }

    /// The id must not be in the index yet.
    pub fn insert(&mut self, namespace: NamespaceId, id: &TaskId, seq: Seq) {
        let (shard, slot) = self.slot(namespace, id, seq);
        self.shards[shard].insert_unique(slot.spread(), slot, |slot| slot.spread());
    }

    pub fn remove(&mut self, namespace: NamespaceId, id: &TaskId, seq: Seq) {
        let (shard, slot) = self.slot(namespace, id, seq);
        if let Ok(found) = self.shards[shard].find_entry(slot.spread(), |other| other.0 == slot.0) {
            found.remove();
        }
    }

    fn slot(&self, namespace: NamespaceId, id: &TaskId, seq: Seq) -> (usize, Slot) {
        let hash = self.hasher.hash_one((namespace, id));
        ((hash >> 32) as usize % SHARDS, Slot::new(hash, seq))
    }
}
