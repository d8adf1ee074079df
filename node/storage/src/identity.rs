//! The identity of a volume. Each store directory is stamped with one member's identity for life (I4).
//!
//! ```text
//! <volume>/lock             one process at a time
//! <volume>/CURRENT          names the directory in use; a rewrite takes effect when this file is replaced
//! <volume>/store-1/identity the stamp, written by rename
//! <volume>/store-1/log/     segment files
//! <volume>/store-1/snapshots/
//! <volume>/store-1/image/   scratch; may be deleted while the member is stopped
//! <volume>/store-1/probe    synced while the disk is idle; never read
//! <volume>/restoring/       left by an interrupted restore; may be deleted
//! ```
//! While being formatted, the first directory is called `store-1.formatting`. An interrupted format was never
//! acknowledged, so it is repeated. See `switch` for how another directory replaces the one in use.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use rustix::fs::{FlockOperation, flock};

use super::files::{
    WritableFile, create_directory, if_exists, remove_if_exists, remove_tree_if_exists, rename,
    replace, sync_directory,
};
use super::log::segment::{self, Space};
use super::log::{Geometry, LogError, bail_damage};
use super::step::Step;
use super::watchdog::{Call, Watchdog};
use state::model::Level;

mod stamp;
mod switch;

pub use stamp::{Identity, Lineage, Stamp};

const FIRST: &str = "store-1";
const FORMATTING: &str = "store-1.formatting";
const CURRENT: &str = "CURRENT";
/// Longest name that `CURRENT` may hold.
const NAME_BYTES_MAX: usize = 64;
const STAMP: &str = "identity";
/// In the store directory, because an unknown file in that of the log counts as damage.
const PROBE: &str = "probe";
/// A whole page, which the kernel need not read first.
const PROBE_BYTES: usize = 4 << 10;
pub const LOCK: &str = "lock";
/// Holds the data that a restore downloads, until the restored store is in use.
pub const RESTORING: &str = "restoring";

/// A volume that this process has locked.
#[derive(Debug)]
pub struct Volume {
    root: PathBuf,
    _lock: WritableFile,
}

#[derive(Debug)]
pub enum Content {
    Blank,
    Stamped(StoreDir),
}

impl Volume {
    /// Opens the volume and locks it, so that no other process can open it.
    pub fn open(root: &Path) -> io::Result<Volume> {
        create_directory(Step::VolumeDirectory, root)?;
        let lock = WritableFile::open_or_create(Step::VolumeLock, &root.join(LOCK))?;
        flock(lock.file(), FlockOperation::NonBlockingLockExclusive).map_err(|error| {
            let reason = format!("{} is in use by another process: {error}", root.display());
            io::Error::new(io::ErrorKind::ResourceBusy, reason)
        })?;
        Ok(Volume {
            root: root.into(),
            _lock: lock,
        })
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    pub fn content(&self) -> Result<Content, LogError> {
        let Some(name) = self.current()? else {
            if let Some(name) = self.first_foreign_name()? {
                bail_damage!("the volume holds {name} but no {CURRENT}");
            }
            return Ok(Content::Blank);
        };
        let directory = self.root.join(&name);
        if !directory.try_exists()? {
            if name == FIRST && self.root.join(FORMATTING).try_exists()? {
                return Ok(Content::Blank);
            }
            bail_damage!("{CURRENT} names {name}, which is missing");
        }
        let store_dir = StoreDir::open(directory)?;
        sync_directory(Step::VolumeSync, &self.root)?;
        store_dir.sync_names()?;
        Ok(Content::Stamped(store_dir))
    }

    /// Returns the name of the directory in use, or `None` if there is no `CURRENT` file.
    fn current(&self) -> Result<Option<String>, LogError> {
        let current = if_exists(fs::read_to_string(self.root.join(CURRENT)));
        let Some(current) = current.map_err(|error| LogError::of_read(CURRENT, error))? else {
            return Ok(None);
        };
        let name = current.trim_end();
        // Reject a garbage name here, because the file system's error for it would not point to the damage.
        let is_ours = |c: char| c.is_ascii_alphanumeric() || c == '-';
        if name.is_empty() || name.len() > NAME_BYTES_MAX || !name.chars().all(is_ours) {
            bail_damage!("{CURRENT} names {name:?}");
        }
        Ok(Some(name.to_owned()))
    }

    /// Returns the name of a file that was not left by the file system or by an interrupted format or restore.
    fn first_foreign_name(&self) -> io::Result<Option<String>> {
        for entry in fs::read_dir(&self.root)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if ![LOCK, FORMATTING, RESTORING, "CURRENT.tmp", "lost+found"].contains(&name.as_str())
            {
                return Ok(Some(name));
            }
        }
        Ok(None)
    }

    /// Stamps a blank volume and preallocates its log, durably.
    pub fn format(&self, identity: Identity, log: Geometry) -> Result<StoreDir, LogError> {
        if let Content::Stamped(store_dir) = self.content()? {
            let reason = format!(
                "the volume is already formatted as {:?}",
                store_dir.stamp().identity
            );
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, reason).into());
        }
        self.begin_first(Stamp::new(identity, log))?;
        self.use_first()
    }

    /// Creates the first directory of a blank volume, which is not in use yet.
    fn begin_first(&self, stamp: Stamp) -> Result<StoreDir, LogError> {
        let making = self.root.join(FORMATTING);
        self.remove_current()?;
        make(&making, &stamp, Space::All)?;
        StoreDir::open(making)
    }

    /// Must precede the removal of an unfinished directory, or `CURRENT` would name a missing one.
    fn remove_current(&self) -> io::Result<()> {
        remove_if_exists(Step::UnusedCurrentRemove, &self.root.join(CURRENT))?;
        sync_directory(Step::UnusedCurrentSync, &self.root)
    }

    fn use_first(&self) -> Result<StoreDir, LogError> {
        self.use_directory(FIRST)?;
        let store_dir = self.root.join(FIRST);
        self.name_directory(&self.root.join(FORMATTING), &store_dir)?;
        StoreDir::open(store_dir)
    }

    fn use_directory(&self, name: &str) -> io::Result<()> {
        let line = format!("{name}\n");
        replace(Step::CurrentReplace, &self.root, CURRENT, line.as_bytes())
    }

    fn name_directory(&self, making: &Path, store_dir: &Path) -> io::Result<()> {
        rename(Step::StoreDirRename, making, store_dir)?;
        sync_directory(Step::StoreDirSync, &self.root)
    }
}

/// Durably creates a stamped directory with an empty log, replacing whatever was at its path.
fn make(making: &Path, stamp: &Stamp, space: Space) -> io::Result<()> {
    remove_unfinished(making)?;
    segment::format(&making.join("log"), stamp.log, space)?;
    create_directory(Step::SnapshotsDirectory, &making.join("snapshots"))?;
    replace(Step::StampWrite, making, STAMP, &stamp.encode())
}

fn remove_unfinished(directory: &Path) -> io::Result<()> {
    remove_tree_if_exists(Step::UnfinishedRemove, directory)
}

#[derive(Debug, Clone)]
pub struct StoreDir {
    directory: PathBuf,
    stamp: Arc<Mutex<Stamp>>,
    /// Held while the stamp is written. Readers, such as the member's status, must not wait for a hung disk.
    changing: Arc<Mutex<()>>,
}

impl StoreDir {
    fn open(directory: PathBuf) -> Result<StoreDir, LogError> {
        let stamp = match if_exists(fs::read(directory.join(STAMP))) {
            Ok(Some(bytes)) => Stamp::decode(&bytes)?,
            Ok(None) => bail_damage!("the identity file is missing"),
            Err(error) => return Err(LogError::of_read("the identity file", error)),
        };
        Ok(StoreDir {
            directory,
            stamp: Arc::new(Mutex::new(stamp)),
            changing: Arc::default(),
        })
    }

    pub fn path(&self) -> &Path {
        &self.directory
    }

    /// Syncs the directory entries, which after a kill may exist only in the page cache. Otherwise a power loss could
    /// remove a snapshot after the log that it covers was purged.
    fn sync_names(&self) -> io::Result<()> {
        sync_directory(Step::StoreDirNamesSync, &self.directory)?;
        let snapshots = self.snapshots_directory();
        match snapshots.try_exists()? {
            true => sync_directory(Step::SnapshotNamesSync, &snapshots),
            false => Ok(()),
        }
    }

    pub fn stamp(&self) -> Stamp {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Stamp> {
        let stamp = self.stamp.lock();
        stamp.expect("the stamp lock is not poisoned")
    }

    pub fn log_directory(&self) -> PathBuf {
        self.directory.join("log")
    }

    /// Lets a copy start although it lacks the newest frames because the store was running while it was copied. Only
    /// safe for a single-member store: a member with peers must never forget a frame.
    pub fn accept_copy(&self) -> io::Result<()> {
        segment::clear_mark(&self.log_directory())
    }

    pub fn snapshots_directory(&self) -> PathBuf {
        self.directory.join("snapshots")
    }

    /// Holds data that does not outlive the process. The name `image` is part of the volume layout.
    pub fn scratch_directory(&self) -> PathBuf {
        self.directory.join("image")
    }

    /// Overwrites and syncs a small file, so that the watchdog notices if an idle disk hangs.
    pub fn probe(&self) -> io::Result<()> {
        let path = self.directory.join(PROBE);
        let _timer = Watchdog::time_at(&path, Call::Probe);
        let file = WritableFile::open_or_create(Step::ProbeOpen, &path)?;
        file.write_at(Step::ProbeWrite, &[1; PROBE_BYTES], 0)?;
        file.sync(Step::ProbeSync)
    }

    /// Durably records that the log holds frames. If this fails, the caller exits the process (I6).
    pub fn mark_initialized(&self) -> io::Result<()> {
        self.change(|stamp| stamp.is_initialized = true)
    }

    /// Records that the member was removed, so that it never starts again.
    pub fn mark_removed(&self) -> io::Result<()> {
        self.change(|stamp| stamp.is_removed = true)
    }

    /// Records that the log lost acknowledged entries, so that Raft never starts here again.
    pub fn mark_lost_log(&self) -> io::Result<()> {
        self.change(|stamp| stamp.has_lost_log = true)
    }

    /// Durably sets or clears the fence.
    pub fn mark_fenced(&self, is_fenced: bool) -> io::Result<()> {
        self.change(|stamp| stamp.is_fenced = is_fenced)
    }

    /// Records the log's new size, which its files must already have durably.
    pub(crate) fn mark_log_grown(&self, log: Geometry) -> io::Result<()> {
        self.change(|stamp| stamp.log = log)
    }

    /// Durably raises the feature level, which never decreases. Call this before writing data that requires the level.
    pub fn raise_feature_level(&self, level: Level) -> io::Result<()> {
        self.change(|stamp| stamp.feature_level = stamp.feature_level.max(level))
    }

    fn change(&self, change: impl FnOnce(&mut Stamp)) -> io::Result<()> {
        let _alone = self.changing.lock();
        let mut next = self.stamp();
        change(&mut next);
        if next != self.stamp() {
            replace(Step::StampChange, &self.directory, STAMP, &next.encode())?;
            *self.lock() = next;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::step::FileOp;
    use crate::step::watch::{Watcher, watch};
    use crate::types::MemberId;
    use tempfile::TempDir;

    const LOG: Geometry = Geometry {
        segment_bytes: 4096,
        segments: 3,
    };

    fn identity() -> Identity {
        Identity {
            cluster_id: "c1".into(),
            incarnation: 2,
            member_id: MemberId(7),
            volume_uid: "v".into(),
        }
    }

    #[test]
    fn a_volume_is_formatted_once_and_opened_by_one_process() {
        let root = TempDir::new().unwrap();
        let volume = Volume::open(root.path()).unwrap();
        assert_eq!(
            Volume::open(root.path()).unwrap_err().kind(),
            io::ErrorKind::ResourceBusy
        );
        assert!(matches!(volume.content().unwrap(), Content::Blank));
        let store_dir = volume.format(identity(), LOG).unwrap();
        assert!(volume.format(identity(), LOG).is_err());
        store_dir.mark_initialized().unwrap();
        store_dir.mark_removed().unwrap();
        store_dir.mark_lost_log().unwrap();
        store_dir.raise_feature_level(Level(3)).unwrap();
        store_dir.raise_feature_level(Level(2)).unwrap();
        let Content::Stamped(again) = volume.content().unwrap() else {
            panic!("not stamped")
        };
        let expected = Stamp {
            is_initialized: true,
            is_removed: true,
            has_lost_log: true,
            feature_level: Level(3),
            ..Stamp::new(identity(), LOG)
        };
        assert_eq!(
            (again.stamp(), store_dir.stamp()),
            (expected.clone(), expected)
        );
        let other = Identity {
            volume_uid: "w".into(),
            ..identity()
        };
        assert!(
            identity()
                .difference(&other)
                .unwrap()
                .contains("volume UID v")
        );
        assert_eq!(identity().difference(&identity()), None);
    }

    #[test]
    fn the_stamp_can_be_read_while_it_is_written() {
        struct Reader(StoreDir);
        impl Watcher for Reader {
            fn before(&self, _: Step, _: FileOp<'_>) -> io::Result<()> {
                assert!(!self.0.stamp.try_lock().unwrap().is_initialized);
                Ok(())
            }

            fn after(&self, _: Step, _: FileOp<'_>, _: bool) {}
        }
        let root = TempDir::new().unwrap();
        let volume = Volume::open(root.path()).unwrap();
        let store_dir = volume.format(identity(), LOG).unwrap();
        let _watching = watch(root.path(), Arc::new(Reader(store_dir.clone())));
        store_dir.mark_initialized().unwrap();
        assert!(store_dir.stamp().is_initialized);
    }

    #[test]
    fn an_interrupted_format_is_blank_and_other_content_without_current_is_damage() {
        let root = TempDir::new().unwrap();
        let volume = Volume::open(root.path()).unwrap();
        fs::create_dir(root.path().join("lost+found")).unwrap();
        fs::create_dir(root.path().join(FORMATTING)).unwrap();
        assert!(
            matches!(volume.content().unwrap(), Content::Blank),
            "before CURRENT"
        );
        fs::write(root.path().join(CURRENT), b"store-1\n").unwrap();
        assert!(
            matches!(volume.content().unwrap(), Content::Blank),
            "before the last rename"
        );
        volume.format(identity(), LOG).unwrap();
        fs::remove_file(root.path().join(CURRENT)).unwrap();
        assert!(
            matches!(volume.content(), Err(LogError::Damage(_))),
            "CURRENT is lost"
        );
        fs::write(root.path().join(CURRENT), b"store-1\n").unwrap();
        fs::remove_file(root.path().join(FIRST).join(STAMP)).unwrap();
        assert!(
            matches!(volume.content(), Err(LogError::Damage(_))),
            "the stamp is lost"
        );
        fs::remove_dir_all(root.path().join(FIRST)).unwrap();
        assert!(
            matches!(volume.content(), Err(LogError::Damage(_))),
            "the directory is lost"
        );
    }
}
