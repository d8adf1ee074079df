//! Durable file operations, and the classification of read errors. All changes to the disk go through this module or
//! the log's `Disk`. Each operation names its `Step`, so that tests can interrupt it.

use std::error::Error;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::num::NonZeroU64;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use host::os::{Advice, advise, preallocate};
use rustix::fs::statvfs;

use super::pacing::pace;
use super::step::{FileOp, Step, run_step};
use super::watchdog::timed_write;

#[derive(Debug)]
pub struct WritableFile {
    path: PathBuf,
    file: File,
}

fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true);
    options
}

impl WritableFile {
    /// Creates the file, or empties an existing one.
    pub fn create(step: Step, path: &Path) -> io::Result<WritableFile> {
        WritableFile::open(step, path, options().create(true).truncate(true))
    }

    /// Creates the file. Fails if it exists.
    pub fn create_new(step: Step, path: &Path) -> io::Result<WritableFile> {
        WritableFile::open(step, path, options().create_new(true))
    }

    /// Opens the file and keeps its content, or creates an empty one.
    pub fn open_or_create(step: Step, path: &Path) -> io::Result<WritableFile> {
        WritableFile::open(step, path, options().create(true).truncate(false))
    }

    pub fn open_existing(step: Step, path: &Path) -> io::Result<WritableFile> {
        WritableFile::open(step, path, &options())
    }

    fn open(step: Step, path: &Path, how: &OpenOptions) -> io::Result<WritableFile> {
        let file = run_step(step, FileOp::Create(path), || how.open(path))?;
        Ok(WritableFile {
            path: path.into(),
            file,
        })
    }

    pub fn file(&self) -> &File {
        &self.file
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn write_at(&self, step: Step, bytes: &[u8], offset_bytes: u64) -> io::Result<()> {
        let write = FileOp::Write(&self.path, offset_bytes, bytes.len());
        run_step(step, write, || self.file.write_all_at(bytes, offset_bytes))
    }

    /// Writes the next part of a large file, and starts write-back long before the final sync.
    pub fn append(&self, step: Step, bytes: &[u8], offset_bytes: u64) -> io::Result<()> {
        self.write_at(step, bytes, offset_bytes)?;
        if start_write_back(&self.file, &self.path, offset_bytes, bytes.len())? {
            run_step(step, FileOp::Sync(&self.path), || self.file.sync_data())?;
        }
        Ok(())
    }

    /// Returns a writer that appends at the pace of background work.
    pub fn writer(&self, step: Step) -> impl Write {
        StepWriter {
            step,
            to: self,
            written_bytes: 0,
        }
    }

    pub fn resize(&self, step: Step, bytes: u64) -> io::Result<()> {
        run_step(step, FileOp::Resize(&self.path), || {
            self.file.set_len(bytes)
        })
    }

    /// Reserves disk space for this many bytes from the start of the file.
    pub fn reserve(&self, step: Step, bytes: u64) -> io::Result<()> {
        run_step(step, FileOp::Reserve(&self.path, bytes), || {
            preallocate(&self.file, bytes)
        })
    }

    /// Syncs the file's content. A new file's name is durable only after a sync of its directory.
    pub fn sync(&self, step: Step) -> io::Result<()> {
        run_step(step, FileOp::Sync(&self.path), || self.file.sync_all())
    }
}

/// Start write-back after this many new bytes. Syncing a gigabyte at once would stall all other syncs on the disk for a
/// second.
const WRITE_BACK_BYTES: u64 = 1 << 20;
/// Wait for write-back after this many, because a sync of the log queues behind it: 32 ms at 125 MiB/s.
const IN_FLIGHT_BYTES: u64 = limits::scaled(4 << 20) as u64;

/// Follows an append of this many bytes at `offset`. Returns whether a sync is due.
fn start_write_back(file: &File, path: &Path, offset: u64, bytes: usize) -> io::Result<bool> {
    let end = offset + bytes as u64;
    let [from, to] = [offset, end].map(|at| at - at % WRITE_BACK_BYTES);
    if let Some(length) = NonZeroU64::new(to - from) {
        let offset = from;
        timed_write(path, || advise(file, Advice::WriteBack { offset, length }))?;
    }
    Ok(end / IN_FLIGHT_BYTES > offset / IN_FLIGHT_BYTES)
}

/// A large file that is written and timed in pieces. It takes no steps, because after a crash it is downloaded again.
pub struct Download {
    path: PathBuf,
    file: File,
    written_bytes: u64,
}

impl Download {
    pub fn create_new(path: &Path) -> io::Result<Download> {
        Ok(Download {
            file: timed_write(path, || File::create_new(path))?,
            path: path.into(),
            written_bytes: 0,
        })
    }

    pub fn sync(&self) -> io::Result<()> {
        timed_write(&self.path, || self.file.sync_all())
    }
}

impl Write for Download {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let (mut file, path) = (&self.file, &self.path);
        timed_write(path, || file.write_all(bytes))?;
        if start_write_back(file, path, self.written_bytes, bytes.len())? {
            timed_write(path, || file.sync_data())?;
        }
        self.written_bytes += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct StepWriter<'a> {
    step: Step,
    to: &'a WritableFile,
    written_bytes: u64,
}

impl Write for StepWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.to.append(self.step, bytes, self.written_bytes)?;
        self.written_bytes += bytes.len() as u64;
        pace(bytes.len());
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Replaces a file atomically: writes a temporary file, fsyncs it, renames it and fsyncs the directory.
pub fn replace(step: Step, directory: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = directory.join(format!("{name}.tmp"));
    write_synced(step, &temporary, bytes)?;
    rename(step, &temporary, &directory.join(name))?;
    sync_directory(step, directory)
}

/// Writes and syncs a file. A new file's name is durable only after a sync of its directory.
pub fn write_synced(step: Step, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let file = WritableFile::create(step, path)?;
    file.write_at(step, bytes, 0)?;
    file.sync(step)
}

pub fn rename(step: Step, from: &Path, to: &Path) -> io::Result<()> {
    run_step(step, FileOp::Rename(to), || fs::rename(from, to))
}

pub fn link(step: Step, from: &Path, to: &Path) -> io::Result<()> {
    run_step(step, FileOp::Rename(to), || fs::hard_link(from, to))
}

pub fn sync_directory(step: Step, directory: &Path) -> io::Result<()> {
    run_step(step, FileOp::SyncDirectory(directory), || {
        File::open(directory)?.sync_all()
    })
}

/// Creates a directory and its missing parents, durably.
pub fn create_directory(step: Step, directory: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = directory
        .ancestors()
        .take_while(|ancestor| !ancestor.as_os_str().is_empty() && !ancestor.exists())
        .collect();
    run_step(step, FileOp::MakeDirectory(directory), || {
        fs::create_dir_all(directory)
    })?;
    for made in missing {
        match made.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => sync_directory(step, parent)?,
            _ => sync_directory(step, Path::new("."))?,
        }
    }
    Ok(())
}

pub fn remove_if_exists(step: Step, path: &Path) -> io::Result<()> {
    let removed = run_step(step, FileOp::Remove(path), || fs::remove_file(path));
    if_exists(removed).map(drop)
}

/// Opens a file so that `remove_gradually` leaves its content alone.
pub fn open_shared(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    // Where locks are not supported, the exclusive one fails too.
    let _ = file.try_lock_shared();
    Ok(file)
}

/// Freeing 64 MiB at once blocks the log's sync for 30 ms, on a volume that discards freed blocks.
const FREE_BYTES: u64 = limits::scaled(4 << 20) as u64;
/// What a step counts against the rate limit: a pause of at most 8 ms, in which the log can sync.
const FREE_COST_BYTES: usize = FREE_BYTES as usize / 16;

/// Removes a file, and frees its space in paced steps unless it has another name or a reader.
pub fn remove_gradually(step: Step, path: &Path) -> io::Result<()> {
    let file = options().open(path);
    remove_if_exists(step, path)?;
    let (Ok(file), Some(directory)) = (file, path.parent()) else {
        return Ok(());
    };
    let found = file.metadata()?;
    if found.len() <= FREE_BYTES || found.nlink() > 0 || file.try_lock().is_err() {
        return Ok(());
    }
    // Otherwise a power loss could bring back the name of a truncated file.
    sync_directory(step, directory)?;
    for steps_left in (0..found.len().div_ceil(FREE_BYTES)).rev() {
        timed_write(path, || file.set_len(steps_left * FREE_BYTES))?;
        pace(FREE_COST_BYTES);
    }
    Ok(())
}

/// Removes a directory with its content, if it exists.
pub fn remove_tree_if_exists(step: Step, path: &Path) -> io::Result<()> {
    let removed = run_step(step, FileOp::Remove(path), || fs::remove_dir_all(path));
    if_exists(removed).map(drop)
}

/// Removes everything in a directory, but not the directory itself.
pub fn empty_directory(step: Step, path: &Path) -> io::Result<()> {
    run_step(step, FileOp::Remove(path), || {
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            match entry.file_type()?.is_dir() {
                true => fs::remove_dir_all(entry.path())?,
                false => fs::remove_file(entry.path())?,
            }
        }
        Ok(())
    })
}

/// Maps `NotFound` to `None`.
pub fn if_exists<T>(done: io::Result<T>) -> io::Result<Option<T>> {
    match done {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        done => done.map(Some),
    }
}

pub fn paths_in(dir: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect()
}

/// Returns the bytes that this process can still use on the path's volume.
pub fn free_bytes(path: &Path) -> io::Result<u64> {
    if let Some(disk) = host::provided::<super::step::simulated::Disk>() {
        return Ok((disk.free_bytes)());
    }
    let volume = statvfs(path)?;
    Ok(volume.f_bavail * volume.f_frsize)
}

/// The size of the file system that holds `path`.
pub fn volume_bytes(path: &Path) -> io::Result<u64> {
    if let Some(disk) = host::provided::<super::step::simulated::Disk>() {
        return Ok((disk.volume_bytes)());
    }
    let volume = statvfs(path)?;
    Ok(volume.f_blocks * volume.f_frsize)
}

/// Returns an error for corrupt data, which `is_damage` recognizes.
pub fn corrupt(reason: impl Into<Box<dyn Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

/// Returns a `corrupt` error early. Takes `format!` arguments.
macro_rules! bail_corrupt {
    ($($reason:tt)+) => {
        return Err($crate::files::corrupt(format!($($reason)+)))
    };
}
pub(crate) use bail_corrupt;

/// Whether a write failed for lack of space. A project quota, which limits some volumes, has its own error.
pub fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// Whether a read failed because data is wrong, missing or unreadable. Other errors may be transient.
pub fn is_damage(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof
    ) || error.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn create_directory_creates_parents_and_is_idempotent() {
        let root = tempfile::tempdir().unwrap();
        let deep = root.path().join("a/b/c");
        create_directory(Step::VolumeDirectory, &deep).unwrap();
        fs::write(deep.join("kept"), b"x").unwrap();
        create_directory(Step::VolumeDirectory, &deep).unwrap();
        assert!(deep.join("kept").exists());
    }

    #[test]
    fn gradual_removal_frees_only_what_nothing_else_uses() {
        let root = tempfile::tempdir().unwrap();
        let (path, bytes) = (root.path().join("file"), 2 * FREE_BYTES + 1);
        let left_with = |keep: fn(&Path) -> Option<File>| {
            let file = File::create(&path).unwrap();
            file.set_len(bytes).unwrap();
            let _reader = keep(&path);
            remove_gradually(Step::PayloadsRemove, &path).unwrap();
            assert!(!path.exists());
            file.metadata().unwrap().len()
        };
        assert_eq!(left_with(|_| None), 0);
        assert_eq!(left_with(|path| open_shared(path).ok()), bytes);
        let link = |path: &Path| {
            fs::hard_link(path, path.with_extension("link"))
                .err()
                .and(None)
        };
        assert_eq!(left_with(link), bytes);
    }

    #[test]
    fn only_errors_about_stored_data_are_damage() {
        let damage = [
            corrupt("wrong"),
            io::ErrorKind::UnexpectedEof.into(),
            rustix::io::Errno::IO.into(),
        ];
        let passing: [io::Error; 4] = [
            rustix::io::Errno::NOSPC.into(),
            rustix::io::Errno::MFILE.into(),
            rustix::io::Errno::ACCESS.into(),
            io::Error::other("a task panicked"),
        ];
        assert!(damage.iter().all(is_damage));
        assert!(!passing.iter().any(is_damage));
    }
}
