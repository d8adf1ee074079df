//! A disk that fails and loses power when a test wants it to.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use taskstore_storage::log::disk::{Disk, SegmentFile};
use taskstore_storage::log::sector::SECTOR_BYTES;
use tempfile::TempDir;

/// Creates a directory, in memory if possible, because thousands of cases need no real fsync.
pub fn scratch() -> TempDir {
    let memory = Path::new("/dev/shm");
    if memory.is_dir() {
        TempDir::new_in(memory).unwrap()
    } else {
        TempDir::new().unwrap()
    }
}

/// The contents of all segment files, followed by that of the mark.
pub type Image = Vec<Vec<u8>>;

pub fn read_image(directory: &Path) -> Image {
    let mut paths: Vec<_> = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    paths.sort();
    paths.iter().map(|path| fs::read(path).unwrap()).collect()
}

pub fn write_image(image: &Image) -> TempDir {
    let directory = scratch();
    let (mark, segments) = image.split_last().unwrap();
    for (slot, bytes) in segments.iter().enumerate() {
        fs::write(directory.path().join(format!("segment-{slot:04}")), bytes).unwrap();
    }
    fs::write(directory.path().join("synced"), mark).unwrap();
    directory
}

/// Which call fails, counted from now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fail {
    Never,
    /// The write fails after half of its sectors.
    Write(u64),
    Sync(u64),
    Full(u64),
    /// The write panics.
    Panic(u64),
}

/// The disk after a power loss, and how many operations were acknowledged before it.
pub struct Cut {
    pub image: Image,
    pub acked: usize,
}

struct Lost {
    slot: u32,
    offset: u64,
    before: Vec<u8>,
}

struct Inner {
    directory: PathBuf,
    rng: fastrand::Rng,
    unsynced: Vec<Lost>,
    /// Sectors that a failed fsync did not write, although the page cache keeps them and marks them clean.
    clean_but_lost: Vec<Lost>,
    every_subset: bool,
    cuts_at_each_sync: usize,
    cuts: Vec<Cut>,
    acked: usize,
    fail: Fail,
}

#[derive(Clone)]
pub struct FaultDisk(Arc<Mutex<Inner>>);

impl FaultDisk {
    pub fn new(directory: &Path, seed: u64, cuts_at_each_sync: usize) -> FaultDisk {
        FaultDisk(Arc::new(Mutex::new(Inner {
            directory: directory.into(),
            rng: fastrand::Rng::with_seed(seed),
            unsynced: Vec::new(),
            clean_but_lost: Vec::new(),
            every_subset: false,
            cuts_at_each_sync,
            cuts: Vec::new(),
            acked: 0,
            fail: Fail::Never,
        })))
    }

    pub fn fail(&self, fail: Fail) {
        self.0.lock().unwrap().fail = fail;
    }

    /// From now on, records every possible power loss during an fsync of at most 10 sectors. Bit n of a cut's number
    /// means that sector n is lost.
    pub fn cut_every_subset(&self) {
        self.0.lock().unwrap().every_subset = true;
    }

    pub fn acked(&self, operations: usize) {
        self.0.lock().unwrap().acked = operations;
    }

    pub fn take_cuts(&self) -> Vec<Cut> {
        std::mem::take(&mut self.0.lock().unwrap().cuts)
    }

    /// Returns the disk after a power loss now, which loses an arbitrary subset of the sectors that are not synced yet.
    pub fn cut_now(&self) -> Cut {
        let mut inner = self.0.lock().unwrap();
        let lost = inner.rng.f64();
        inner.cut(lost)
    }
}

impl Inner {
    fn cut(&mut self, lost_share: f64) -> Cut {
        let lost: Vec<bool> = (0..self.unsynced.len())
            .map(|_| self.rng.f64() < lost_share)
            .collect();
        self.cut_those(|number| lost[number])
    }

    fn cut_those(&self, is_lost: impl Fn(usize) -> bool) -> Cut {
        let mut image = read_image(&self.directory);
        // The newest write is undone first, so that a sector that was written twice ends in one of its three
        // contents.
        let unsynced = self.unsynced.iter().enumerate().rev();
        let unsynced = unsynced
            .filter(|(number, _)| is_lost(*number))
            .map(|(_, lost)| lost);
        for lost in unsynced.chain(&self.clean_but_lost) {
            let at = lost.offset as usize;
            image[lost.slot as usize][at..at + lost.before.len()].copy_from_slice(&lost.before);
        }
        Cut {
            image,
            acked: self.acked,
        }
    }

    fn count_down(&mut self, is_sync: bool) -> Option<Fail> {
        let left = match &mut self.fail {
            Fail::Write(left) | Fail::Full(left) | Fail::Panic(left) if !is_sync => left,
            Fail::Sync(left) if is_sync => left,
            _ => return None,
        };
        if *left == 0 {
            return Some(self.fail);
        }
        *left -= 1;
        None
    }

    /// Models a failed fsync: some sectors reached the disk, and the others will never be written.
    fn lose(&mut self, slot: u32) {
        let (failed, others) = std::mem::take(&mut self.unsynced)
            .into_iter()
            .partition(|lost| lost.slot == slot);
        self.unsynced = others;
        let failed: Vec<Lost> = failed;
        let mut of_disk: BTreeMap<u64, Lost> = BTreeMap::new();
        for lost in failed {
            of_disk.entry(lost.offset).or_insert(lost);
        }
        for lost in of_disk.into_values() {
            if self.rng.bool() {
                self.clean_but_lost.push(lost);
            }
        }
    }

    fn take_clean_but_lost(&mut self, slot: u32, offset: u64) -> Option<Lost> {
        let is_it = |lost: &Lost| lost.slot == slot && lost.offset == offset;
        let at = self.clean_but_lost.iter().position(is_it)?;
        Some(self.clean_but_lost.remove(at))
    }
}

impl Disk for FaultDisk {
    fn write_at(&self, file: &SegmentFile, bytes: &[u8], offset_bytes: u64) -> io::Result<()> {
        let mut inner = self.0.lock().unwrap();
        let fail = inner.count_down(false);
        if let Some(Fail::Panic(_)) = fail {
            drop(inner);
            panic!("as the test wants it");
        }
        let count = bytes.len() / SECTOR_BYTES;
        let written = if fail.is_some() { count / 2 } else { count };
        for sector in 0..written {
            let offset = offset_bytes + (sector * SECTOR_BYTES) as u64;
            let lost = match inner.take_clean_but_lost(file.slot, offset) {
                Some(lost) => lost,
                None => {
                    let mut before = vec![0; SECTOR_BYTES];
                    file.file.read_exact_at(&mut before, offset)?;
                    Lost {
                        slot: file.slot,
                        offset,
                        before,
                    }
                }
            };
            inner.unsynced.push(lost);
        }
        file.file
            .write_all_at(&bytes[..written * SECTOR_BYTES], offset_bytes)?;
        match fail {
            None => Ok(()),
            Some(Fail::Full(_)) => Err(io::Error::new(io::ErrorKind::StorageFull, "no space")),
            Some(_) => Err(io::Error::other("write failed")),
        }
    }

    fn sync(&self, file: &SegmentFile) -> io::Result<()> {
        let mut inner = self.0.lock().unwrap();
        for cut in 0..inner.cuts_at_each_sync {
            // The cuts lose everything, nothing, or some part.
            let lost = match cut {
                0 => 1.0,
                1 => 0.0,
                _ => inner.rng.f64(),
            };
            let cut = inner.cut(lost);
            inner.cuts.push(cut);
        }
        let of_file = |lost: &Lost| lost.slot == file.slot;
        let numbers: Vec<usize> = (0..inner.unsynced.len())
            .filter(|number| of_file(&inner.unsynced[*number]))
            .collect();
        if inner.every_subset && numbers.len() <= 10 {
            for subset in 0..1u32 << numbers.len() {
                let cut = inner.cut_those(|number| {
                    let bit = numbers.iter().position(|one| *one == number);
                    bit.is_some_and(|bit| subset & (1 << bit) != 0)
                });
                inner.cuts.push(cut);
            }
        }
        if inner.count_down(true).is_some() {
            inner.lose(file.slot);
            return Err(io::Error::other("fsync failed"));
        }
        inner.unsynced.retain(|lost| lost.slot != file.slot);
        Ok(())
    }

    fn drop_cache(&self, file: &SegmentFile) -> io::Result<()> {
        let mut inner = self.0.lock().unwrap();
        inner.unsynced.retain(|lost| lost.slot != file.slot);
        let (gone, others) = std::mem::take(&mut inner.clean_but_lost)
            .into_iter()
            .partition(|lost| lost.slot == file.slot);
        inner.clean_but_lost = others;
        let gone: Vec<Lost> = gone;
        for lost in gone {
            file.file.write_all_at(&lost.before, lost.offset)?;
        }
        Ok(())
    }
}
