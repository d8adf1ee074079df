//! Reads the replayed log a second time, for the payloads of the tasks that remain.

use std::io;

use tokio::runtime::Handle;

use crate::error::Error;
use crate::layout::Archive;
use crate::log::prefetch::Prefetch;
use storage::codec::entry_bytes;
use storage::files::corrupt;
use storage::rewrite::payloads::ReadEntries;
use storage::types::Entry;

/// The segments that a replay has taken entries from, in order.
#[derive(Default)]
pub struct Segments {
    /// The first entry that was taken from each. Segments of parallel chains overlap.
    taken_from: Vec<u64>,
    /// The first index of each, and the bytes that were taken.
    sizes: Vec<(u64, u64)>,
}

impl Segments {
    pub fn add(&mut self, first_index: u64, entry: &Entry) {
        let bytes = entry_bytes(entry) as u64;
        match self.sizes.last_mut() {
            Some((first, total)) if *first == first_index => *total += bytes,
            _ => {
                self.taken_from.push(entry.log_id.index);
                self.sizes.push((first_index, bytes));
            }
        }
    }

    pub fn reader(self, archive: Archive) -> ReadEntries {
        let (runtime, mut ahead) = (Handle::current(), Prefetch::default());
        Box::new(move |index| {
            let Some(at) = self
                .taken_from
                .partition_point(|it| *it <= index)
                .checked_sub(1)
            else {
                return Ok(Vec::new());
            };
            let _runtime = runtime.enter();
            let read = ahead.read(&archive, self.sizes[at].0, &self.sizes[at..]);
            let segment = host::thread::block_on(read).map_err(|error| match error {
                Error::Local(error) => error,
                Error::Damaged { .. } => corrupt(error),
                error => io::Error::other(error),
            })?;
            let mut entries = segment.entries;
            entries.retain(|entry| entry.log_id.index >= index);
            Ok(entries)
        })
    }
}
