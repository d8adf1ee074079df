//! Payloads that do not fit in memory and are not yet in a snapshot. This is the only module that uses sled.
//!
//! A spill is scratch data: its directory is removed with its last user, and a restart reads the same payloads from the
//! log. So nothing is synced, and files from an earlier process are never opened. The layout follows from these
//! measurements, with 1M payloads of 1 KiB, sled 0.34.7 and 2 cores:
//!
//! - Single inserts reach 99K/s. Batches of 1,000 reach 49K/s and block all reads.
//! - A leaf (up to 16 values) larger than a quarter of a segment gets its own file, and on a full disk the next flush
//!   then hangs. So segments have 2 MiB and payloads are split into pieces.
//! - After a failed write, every call fails except reads of flushed data. So each `put` ends with a flush.
//! - sled frees a little replaced memory on every 128th call, and at 15K tasks/s a member grew by 2.8 GiB a minute. So
//!   each `put` frees what it replaced.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::{Bytes, BytesMut};

use super::files::{free_bytes, remove_tree_if_exists};
use super::step::Step;
use limits::SPILL_CACHE_BYTES;

/// Size of sled's segments. sled requires a power of two.
const SEGMENT_BYTES: usize = 2 << 20;
const PIECE_BYTES: usize = 16 << 10;
/// Limit on garbage collection rounds per `put`, of up to 512 pages each. Memory still in use by a reader is left for
/// the next `put`.
const COLLECTS_MAX: usize = 4_096;

/// The directory of a member's spills.
pub struct Scratch {
    dir: PathBuf,
    /// Nothing is written while the file system has less free space.
    free_bytes_min: u64,
    spills: AtomicU64,
}

impl Scratch {
    /// Removes what an earlier process has left.
    pub fn open(dir: &Path, free_bytes_min: u64) -> io::Result<Scratch> {
        remove_tree_if_exists(Step::ScratchRemove, dir)?;
        Ok(Scratch {
            dir: dir.to_owned(),
            free_bytes_min,
            spills: AtomicU64::default(),
        })
    }

    pub fn check_space(&self) -> io::Result<()> {
        // The directory itself is made with its first spill.
        let free_bytes = free_bytes(self.dir.parent().unwrap_or(&self.dir))?;
        if free_bytes >= self.free_bytes_min {
            return Ok(());
        }
        let wanted = self.free_bytes_min;
        let reason = format!("{free_bytes} bytes are free, but spilling payloads needs {wanted}");
        Err(io::Error::new(io::ErrorKind::StorageFull, reason))
    }

    pub fn spill(&self) -> io::Result<Spill> {
        let number = self.spills.fetch_add(1, Ordering::Relaxed);
        Spill::create(&self.dir.join(number.to_string()))
    }
}

pub struct Spill {
    db: sled::Db,
}

impl Spill {
    /// Creates an empty spill. Its directory must not exist yet.
    pub fn create(dir: &Path) -> io::Result<Spill> {
        let config = sled::Config::new()
            .path(dir)
            .temporary(true)
            .cache_capacity(SPILL_CACHE_BYTES)
            .segment_size(SEGMENT_BYTES)
            .flush_every_ms(None);
        Ok(Spill { db: config.open()? })
    }

    /// Stores payloads by task number. After an error, earlier payloads remain readable.
    pub fn put(&self, payloads: &[(u64, Bytes)]) -> io::Result<()> {
        for (seq, payload) in payloads {
            // A payload that fills its last piece is followed by an empty piece, so that the last piece is always
            // short.
            for number in 0..=payload.len() / PIECE_BYTES {
                let from = number * PIECE_BYTES;
                let piece = &payload[from..payload.len().min(from + PIECE_BYTES)];
                self.db.insert(key(*seq, number), piece)?;
            }
        }
        collect();
        self.db.flush()?;
        Ok(())
    }

    pub fn payload(&self, seq: u64) -> io::Result<Option<Bytes>> {
        let mut payload = BytesMut::new();
        for number in 0.. {
            let piece = self.db.get(key(seq, number))?;
            let Some(piece) = piece else {
                return Ok(None);
            };
            payload.extend_from_slice(&piece);
            if piece.len() < PIECE_BYTES {
                break;
            }
        }
        Ok(Some(payload.freeze()))
    }
}

/// Frees the memory of data that this thread's calls have replaced.
fn collect() {
    let is_freed = Arc::new(AtomicBool::new(false));
    let last = is_freed.clone();
    crossbeam_epoch::pin().defer(move || last.store(true, Ordering::Relaxed));
    for _ in 0..COLLECTS_MAX {
        if is_freed.load(Ordering::Relaxed) {
            return;
        }
        crossbeam_epoch::pin().flush();
    }
}

fn key(seq: u64, number: usize) -> [u8; 10] {
    let mut key = [0; 10];
    key[..8].copy_from_slice(&seq.to_be_bytes());
    key[8..].copy_from_slice(&(number as u16).to_be_bytes());
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_of_every_size_round_trip_and_the_last_user_removes_the_directory() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("spill");
        let spill = Arc::new(Spill::create(&path).expect("created"));
        let sizes = [0, 5, 16_383, 16_384, 16_385, 32_768, 100_000];
        let payloads: Vec<_> = (1..)
            .zip(sizes.map(|size| Bytes::from(vec![7; size])))
            .collect();
        spill.put(&payloads).expect("put");
        let reader = spill.clone();
        drop(spill);
        for (seq, payload) in payloads {
            assert_eq!(reader.payload(seq).expect("read"), Some(payload));
        }
        assert_eq!(reader.payload(99).expect("read"), None);
        drop(reader);
        // sled's own threads may hold it for a moment.
        while path.exists() {
            std::thread::yield_now();
        }
    }
}
