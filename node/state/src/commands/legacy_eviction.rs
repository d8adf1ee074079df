//! Eviction at feature level 6: the leader decides, and its command carries the cutoffs.

use serde::{Deserialize, Serialize};

use crate::data::State;
use crate::index::first_until;
use crate::model::{Seq, WallTime};

/// Tasks that one command deletes, and likewise tombstones. Changing it requires a new feature level.
const ROWS_MAX: usize = 2_000;

/// Spares dead letters that can be retried, and results that an unfinished parent may read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evict {
    /// Tasks that finished at or before this wall time are deleted, oldest first.
    pub finished_until_ms: u64,
    /// The memory that the newest tombstones may keep.
    pub tombstone_bytes_max: u64,
}

impl State {
    pub(crate) fn evict(&mut self, evict: Evict) {
        for _ in 0..ROWS_MAX {
            let Some(seq) = self.next_to_evict(evict) else {
                break;
            };
            self.delete(seq);
        }
        for _ in 0..ROWS_MAX {
            if !self.has_excess_tombstones(evict) {
                break;
            }
            self.drop_oldest_tombstone();
        }
    }

    fn next_to_evict(&self, evict: Evict) -> Option<Seq> {
        first_until(&self.index.finished, WallTime(evict.finished_until_ms))
    }

    fn has_excess_tombstones(&self, evict: Evict) -> bool {
        self.record_index.tombstone_bytes > evict.tombstone_bytes_max
    }
}
