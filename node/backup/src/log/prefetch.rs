//! Reads segments ahead of their use. A quiet store ships very many small ones, and a replay would otherwise spend its
//! time waiting for responses.

use std::collections::BTreeMap;
use std::io;

use tokio_util::task::AbortOnDropHandle;

use super::segment::Segment;
use super::ship::read;
use crate::error::Error;
use crate::layout::Archive;
use limits::{BACKUP_SEGMENT_BYTES_FETCHED_MAX, BACKUP_SEGMENTS_FETCHED_MAX};

#[derive(Default)]
pub struct Prefetch(BTreeMap<u64, AbortOnDropHandle<Result<Segment, Error>>>);

impl Prefetch {
    /// Returns the segment with this first index. `likely` has the first index and the size of the segments that may be
    /// read, in order.
    pub async fn read(
        &mut self,
        archive: &Archive,
        first_index: u64,
        likely: &[(u64, u64)],
    ) -> Result<Segment, Error> {
        self.0 = self.0.split_off(&first_index);
        let passed = likely.partition_point(|(first, _)| *first < first_index);
        let mut bytes_ahead = 0;
        for &(first, bytes) in likely[passed..].iter().take(BACKUP_SEGMENTS_FETCHED_MAX) {
            if bytes_ahead >= BACKUP_SEGMENT_BYTES_FETCHED_MAX {
                break;
            }
            bytes_ahead += bytes;
            self.0.entry(first).or_insert_with(|| {
                let archive = archive.clone();
                AbortOnDropHandle::new(tokio::spawn(async move { read(&archive, first).await }))
            });
        }
        match self.0.remove(&first_index) {
            Some(reading) => reading.await.map_err(io::Error::other)?,
            None => read(archive, first_index).await,
        }
    }
}
