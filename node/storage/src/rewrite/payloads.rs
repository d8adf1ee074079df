//! Supplies the payloads of a replayed state. Payloads from the log are re-read from it; the others come from the
//! snapshot. They are requested in task order, which is log order, so each part of the log is read once.

use std::collections::{HashMap, VecDeque};
use std::io;

use bytes::Bytes;

use crate::shared_state::payloads_of;
use crate::snapshot::{PayloadSource, SnapshotHandle};
use crate::tiers::{Cold, checked};
use crate::types::Entry;
use state::model::PayloadFacts;

/// Blocks to read some consecutive log entries from this index. Returns none if the index is not in the log.
pub type ReadEntries = Box<dyn FnMut(u64) -> io::Result<Vec<Entry>> + Send + Sync>;

/// The payload source of a replayed state. It must not be used on an async thread.
pub struct Payloads {
    /// Payloads that did not come with the log.
    cold: Cold,
    log: ReadEntries,
    /// (task, index of its entry), sorted.
    locations: Vec<(u64, u64)>,
    /// Entries that were read together with the last requested one.
    ahead: VecDeque<Entry>,
    /// The index of the last requested entry, and its payloads by their hashes.
    opened: (u64, HashMap<[u8; 16], Bytes>),
}

impl Payloads {
    pub(super) fn new(cold: Cold, log: ReadEntries, locations: Vec<(u64, u64)>) -> Payloads {
        Payloads {
            cold,
            log,
            locations,
            ahead: VecDeque::new(),
            opened: (u64::MAX, HashMap::new()),
        }
    }

    fn in_log(&mut self, index: u64, wanted: &PayloadFacts) -> io::Result<Option<Bytes>> {
        if self.opened.0 != index {
            let entry = self.entry(index)?;
            self.opened = (index, entry.map_or(Ok(HashMap::new()), payloads_of)?);
        }
        Ok(self.opened.1.get(&wanted.hash).cloned())
    }

    fn entry(&mut self, index: u64) -> io::Result<Option<Entry>> {
        let is_before = |entry: &mut Entry| entry.log_id.index < index;
        while self.ahead.pop_front_if(is_before).is_some() {}
        let next = self.ahead.front();
        if next.is_none_or(|entry| entry.log_id.index != index) {
            self.ahead = (self.log)(index)?.into();
        }
        Ok(self.ahead.pop_front())
    }
}

impl PayloadSource for Payloads {
    fn base(&self) -> Option<SnapshotHandle> {
        self.cold.base()
    }

    fn payload(&mut self, wanted: &PayloadFacts) -> io::Result<Bytes> {
        let location = self
            .locations
            .binary_search_by_key(&wanted.seq, |location| location.0);
        let Ok(at) = location else {
            return self.cold.payload(wanted);
        };
        let found = self.in_log(self.locations[at].1, wanted)?;
        checked(wanted, found)
    }
}
