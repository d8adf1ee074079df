//! The segment files: a ring of equal-sized files, preallocated when the volume is formatted. A fully purged file is
//! reused under a new generation.
//!
//! Generation g is stored in file (g - 1) modulo the number of files, so the newest frame alone determines which files
//! must exist and what each may hold.
//!
//! The mark file `synced` names a frame that is known to be durable. It detects the loss that the next frame's
//! `synced_to` cannot: a zeroed block that held both frames.

use std::fs::OpenOptions;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use super::disk::{Disk, SegmentFile};
use super::sector::{SECTOR_BYTES, Sector, classify};
use super::{Geometry, LogError, bail_damage};
use crate::files::{
    WritableFile, create_directory, free_bytes, if_exists, paths_in, sync_directory,
};
use crate::step::{FileOp, Step, run_step};
use crate::watchdog::{Call, Watchdog};

/// Size of one write of zeros. After larger writes Linux caches the file in larger folios, and each frame's sync scans
/// its whole folio: 1 MiB cost 25% more CPU time.
const ZERO_CHUNK_BYTES: usize = 64 << 10;
/// Size of the mark file: two blocks with one sector each, written alternately.
const MARK_BYTES: u64 = 8192;

pub struct Segments<D> {
    /// The segments, followed by the mark file.
    files: Vec<SegmentFile>,
    directory: PathBuf,
    /// Raised by `growth` while the log is in use.
    pub(super) segment_bytes: AtomicU32,
    /// Whether a file was longer than the stamp says when the log was opened.
    pub(super) has_unfinished_growth: bool,
    pub salt: u32,
    disk: D,
}

fn path_of(directory: &Path, slot: u32) -> PathBuf {
    directory.join(format!("segment-{slot:04}"))
}

fn mark_path_of(directory: &Path) -> PathBuf {
    directory.join("synced")
}

/// How much of the log's space is reserved when its files are created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Space {
    All,
    /// Only the first segment is reserved. The others have their full length, and `reserve` must follow.
    FirstSegment,
}

/// Creates and preallocates the files of an empty log. They are durable when this returns.
pub fn format(directory: &Path, geometry: Geometry, space: Space) -> io::Result<()> {
    geometry.check()?;
    create_directory(Step::LogDirectory, directory)?;
    let segment_bytes = geometry.segment_bytes;
    let mut waits = false;
    for slot in 0..geometry.segments {
        let file = WritableFile::create_new(Step::SegmentCreate, &path_of(directory, slot))?;
        if waits {
            file.resize(Step::SegmentResize, segment_bytes.into())?;
            file.sync(Step::SegmentResizeSync)?;
            continue;
        }
        let reserved = file.reserve(Step::SegmentReserve, segment_bytes.into());
        let is_unsupported = reserved.as_ref().is_err_and(is_unsupported);
        waits = space == Space::FirstSegment && !is_unsupported;
        // The first file is needed at once, so it is written in full. So is any file on a file system
        // without `fallocate`.
        if slot == 0 || is_unsupported {
            let fill = |zeros: &[u8], at| file.append(Step::SegmentFill, zeros, at);
            zero_file(fill, segment_bytes)?;
        } else {
            reserved?;
        }
        file.sync(Step::SegmentSync)?;
    }
    clear_mark(directory)?;
    sync_directory(Step::LogNamesSync, directory)
}

/// Clears the mark file, so that recovery accepts a shorter log. Entries after its end are then lost silently.
pub fn clear_mark(directory: &Path) -> io::Result<()> {
    let mark = WritableFile::open_or_create(Step::MarkCreate, &mark_path_of(directory))?;
    mark.write_at(Step::MarkFill, &[0; MARK_BYTES as usize], 0)?;
    mark.sync(Step::MarkSync)
}

/// Preallocates the space that `format` deferred. Keeps existing data, so the log may be in use.
pub fn reserve(directory: &Path, geometry: Geometry) -> io::Result<()> {
    for slot in 0..geometry.segments {
        let path = path_of(directory, slot);
        let file = WritableFile::open_or_create(Step::LaterOpen, &path)?;
        match file.reserve(Step::LaterReserve, geometry.segment_bytes.into()) {
            // On such a file system, `format` has already written the files in full.
            Err(error) if is_unsupported(&error) => return Ok(()),
            reserved => reserved?,
        }
        file.sync(Step::LaterSync)?;
    }
    Ok(())
}

fn is_unsupported(error: &io::Error) -> bool {
    error.raw_os_error() == Some(rustix::io::Errno::OPNOTSUPP.raw_os_error())
}

fn read_at(file: &SegmentFile, into: &mut [u8], offset_bytes: u64) -> Result<(), LogError> {
    let _timer = Watchdog::time_at(&file.path, Call::BulkRead);
    let read = file.file.read_exact_at(into, offset_bytes);
    read.map_err(|error| LogError::of_read("it", error))
}

fn is_zeroed(file: &SegmentFile, range: Range<u64>) -> Result<bool, LogError> {
    let (zeros, mut found) = (vec![0; ZERO_CHUNK_BYTES], vec![0; ZERO_CHUNK_BYTES]);
    for at in range.clone().step_by(ZERO_CHUNK_BYTES) {
        let bytes = (range.end - at).min(ZERO_CHUNK_BYTES as u64) as usize;
        read_at(file, &mut found[..bytes], at)?;
        if found[..bytes] != zeros[..bytes] {
            return Ok(false);
        }
    }
    Ok(true)
}

fn zero_file(
    mut write: impl FnMut(&[u8], u64) -> io::Result<()>,
    segment_bytes: u32,
) -> io::Result<()> {
    let zeros = vec![0; ZERO_CHUNK_BYTES.min(segment_bytes as usize)];
    for at in (0..segment_bytes as usize).step_by(zeros.len()) {
        let bytes = zeros.len().min(segment_bytes as usize - at);
        write(&zeros[..bytes], at as u64)?;
    }
    Ok(())
}

impl<D: Disk> Segments<D> {
    /// Opens all files and drops their cached pages, so that reads come from the disk. A missing file, an
    /// extra file or a wrong size is damage, except for the zeros that an interrupted growth appended.
    pub fn open(
        directory: &Path,
        geometry: Geometry,
        salt: u32,
        disk: D,
    ) -> Result<Segments<D>, LogError> {
        geometry.check()?;
        let Some(mut names) = if_exists(paths_in(directory))? else {
            bail_damage!("{} is missing", directory.display());
        };
        names.sort();
        let mut expected: Vec<_> = (0..geometry.segments)
            .map(|slot| path_of(directory, slot))
            .collect();
        expected.push(mark_path_of(directory));
        if let Some(missing) = expected.iter().find(|path| !names.contains(path)) {
            bail_damage!("{} is missing", missing.display());
        }
        if let Some(extra) = names.iter().find(|path| !expected.contains(path)) {
            bail_damage!("{} is not a log file", extra.display());
        }
        let mut files = Vec::with_capacity(expected.len());
        let mut has_unfinished_growth = false;
        for (slot, path) in expected.iter().enumerate() {
            let file = OpenOptions::new().read(true).write(true).open(path)?;
            let bytes = file.metadata()?.len();
            let file = SegmentFile {
                slot: slot as u32,
                path: path.clone(),
                file,
            };
            let is_mark = slot == geometry.segments as usize;
            let should = match is_mark {
                true => MARK_BYTES,
                false => geometry.segment_bytes.into(),
            };
            if bytes > should && !is_mark && is_zeroed(&file, should..bytes)? {
                has_unfinished_growth = true;
            } else if bytes != should {
                bail_damage!("{} has {bytes} bytes, expected {should}", path.display());
            }
            run_step(Step::LogDropCache, FileOp::Sync(path), || {
                disk.drop_cache(&file)
            })?;
            files.push(file);
        }
        Ok(Segments {
            files,
            directory: directory.into(),
            segment_bytes: geometry.segment_bytes.into(),
            has_unfinished_growth,
            salt,
            disk,
        })
    }

    pub fn geometry(&self) -> Geometry {
        Geometry {
            segment_bytes: self.segment_bytes.load(Ordering::Acquire),
            segments: self.files.len() as u32 - 1,
        }
    }

    /// The paths of the segments, without the mark file.
    pub(super) fn paths(&self) -> impl Iterator<Item = &Path> {
        let segments = &self.files[..self.geometry().segments as usize];
        segments.iter().map(|file| file.path.as_path())
    }

    pub fn slot_of(&self, generation: u32) -> u32 {
        (generation - 1) % self.geometry().segments
    }

    fn file(&self, generation: u32) -> &SegmentFile {
        &self.files[self.slot_of(generation) as usize]
    }

    pub fn write(
        &self,
        step: Step,
        generation: u32,
        sector: usize,
        bytes: &[u8],
    ) -> io::Result<()> {
        let offset = (sector * SECTOR_BYTES) as u64;
        self.write_at(step, self.file(generation), bytes, offset)
    }

    /// Writes a frame, or the zeros after it.
    pub fn write_frame(&self, generation: u32, sector: usize, bytes: &[u8]) -> io::Result<()> {
        self.write(Step::FrameWrite, generation, sector, bytes)
    }

    /// Writes zeros after a frame, which are synced with it.
    pub fn write_zeros(&self, generation: u32, mut sectors: Range<usize>) -> io::Result<()> {
        let zeros = vec![0; ZERO_CHUNK_BYTES];
        while !sectors.is_empty() {
            let chunk_end = (sectors.start + 1).next_multiple_of(ZERO_CHUNK_BYTES / SECTOR_BYTES);
            let end = chunk_end.min(sectors.end);
            let chunk = &zeros[..(end - sectors.start) * SECTOR_BYTES];
            self.write_frame(generation, sectors.start, chunk)?;
            sectors.start = end;
        }
        Ok(())
    }

    pub fn sync(&self, step: Step, generation: u32) -> io::Result<()> {
        self.sync_file(step, self.file(generation))
    }

    pub fn sync_directory(&self) -> io::Result<()> {
        sync_directory(Step::LogDirectorySync, &self.directory)
    }

    fn write_at(
        &self,
        step: Step,
        file: &SegmentFile,
        bytes: &[u8],
        offset_bytes: u64,
    ) -> io::Result<()> {
        let write = FileOp::Write(&file.path, offset_bytes, bytes.len());
        run_step(step, write, || {
            self.disk.write_at(file, bytes, offset_bytes)
        })
    }

    fn sync_file(&self, step: Step, file: &SegmentFile) -> io::Result<()> {
        run_step(step, FileOp::Sync(&file.path), || self.disk.sync(file))
    }

    pub fn read(&self, generation: u32, sector: usize, into: &mut [u8]) -> Result<(), LogError> {
        read_at(self.file(generation), into, (sector * SECTOR_BYTES) as u64)
    }

    /// The volume's watchdog, or one of its own for a log outside a member's volume.
    pub fn watchdog(&self) -> Arc<Watchdog> {
        Watchdog::of(&self.files[0].path).unwrap_or_default()
    }

    /// Durably records that this frame is synced. `mark` is a one-sector frame.
    pub fn write_mark(&self, sequence: u64, mark: &[u8]) -> io::Result<()> {
        let file = &self.files[self.geometry().segments as usize];
        let offset = sequence % 2 * (MARK_BYTES / 2);
        self.write_at(Step::LogMarkWrite, file, mark, offset)?;
        self.sync_file(Step::LogMarkSync, file)
    }

    /// Returns the last frame that was marked, or 0 if there is none.
    pub fn read_mark(&self) -> Result<u64, LogError> {
        let file = &self.files[self.geometry().segments as usize];
        let mut newest = 0;
        for half in 0..2 {
            let mut sector = [0; SECTOR_BYTES];
            read_at(file, &mut sector, half * (MARK_BYTES / 2))?;
            match classify(&sector, self.salt) {
                Sector::Zero => {}
                Sector::Good { sequence, .. } => newest = newest.max(sequence),
                Sector::Bad => bail_damage!("checksum mismatch in the log's mark file"),
            }
        }
        Ok(newest)
    }

    /// Returns the free bytes of the file system. The log's own space is already reserved.
    pub fn filesystem_free_bytes(&self) -> io::Result<u64> {
        free_bytes(&self.directory)
    }
}

/// A part of one segment in memory, filled by large reads.
pub struct Window<'a, D> {
    segments: &'a Segments<D>,
    pub generation: u32,
    ahead_sectors: usize,
    first: usize,
    bytes: Vec<u8>,
}

impl<'a, D: Disk> Window<'a, D> {
    pub fn new(segments: &'a Segments<D>, generation: u32, ahead_bytes: usize) -> Window<'a, D> {
        let ahead_sectors = (ahead_bytes / SECTOR_BYTES).max(1);
        Window {
            segments,
            generation,
            ahead_sectors,
            first: 0,
            bytes: Vec::new(),
        }
    }

    /// Switches to another segment and keeps the allocated memory.
    pub fn switch_to(&mut self, generation: u32) {
        self.generation = generation;
        self.bytes.clear();
    }

    /// Returns up to `count` sectors from `at`, fewer at the segment's end.
    pub fn sectors(&mut self, at: usize, count: usize) -> Result<&[u8], LogError> {
        let end = self.segments.geometry().sectors();
        let count = count.min(end - at);
        let buffered = self.bytes.len() / SECTOR_BYTES;
        if at < self.first || at + count > self.first + buffered {
            let read = count.max(self.ahead_sectors).min(end - at);
            self.bytes.resize(read * SECTOR_BYTES, 0);
            self.segments.read(self.generation, at, &mut self.bytes)?;
            self.first = at;
        }
        let from = (at - self.first) * SECTOR_BYTES;
        Ok(&self.bytes[from..from + count * SECTOR_BYTES])
    }
}
