//! Erases purged entries. A purge frees only whole segments, and a freed segment keeps its bytes until they are
//! overwritten, which takes a quiet store for ever.
//!
//! Recovery treats zeros and sectors of an earlier generation alike, so a crash may leave any mix of the two.

use std::io;
use std::ops::Range;

use super::disk::Disk;
use super::sector::{SECTOR_BYTES, Sector, classify};
use super::segment::Segments;
use crate::step::Step;

/// The writer erases this much between two frames, so it delays a frame about as much as another frame would.
pub const CHUNK_SECTORS: usize = 512;

/// A part of the file that once held a generation, and may hold a later one by now.
#[derive(Debug, Clone, Copy)]
pub struct Chunk {
    /// Must be below the oldest generation in use.
    pub generation: u32,
    pub sector: usize,
}

impl Chunk {
    /// Returns the runs of sectors that are of this generation or an earlier one.
    pub fn stale_sectors<D: Disk>(self, segments: &Segments<D>) -> io::Result<Vec<Range<usize>>> {
        let count = CHUNK_SECTORS.min(segments.geometry().sectors() - self.sector);
        let mut bytes = vec![0; count * SECTOR_BYTES];
        segments
            .read(self.generation, self.sector, &mut bytes)
            .map_err(io::Error::other)?;
        let mut runs: Vec<Range<usize>> = Vec::new();
        for (at, sector) in (self.sector..).zip(bytes.as_chunks::<SECTOR_BYTES>().0) {
            if let Sector::Good { generation, .. } = classify(sector, segments.salt)
                && generation <= self.generation
            {
                match runs.last_mut().filter(|run| run.end == at) {
                    Some(run) => run.end += 1,
                    None => runs.push(at..at + 1),
                }
            }
        }
        Ok(runs)
    }

    /// Only the writer may call this, because its next frame may go to the same sectors.
    pub(super) fn erase<D: Disk>(self, segments: &Segments<D>) -> io::Result<()> {
        for run in self.stale_sectors(segments)? {
            let zeros = vec![0; run.len() * SECTOR_BYTES];
            segments.write(Step::StaleSectorsZero, self.generation, run.start, &zeros)?;
        }
        segments.sync(Step::StaleSectorsSync, self.generation)
    }
}
