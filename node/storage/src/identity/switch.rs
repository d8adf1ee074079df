//! Replaces the store directory in use. The new directory is built beside the old one, and one rename of
//! `CURRENT` switches to it. The old directory is unchanged until the switch, and is removed after it.
//!
//! ```text
//! store-2.rewriting ─▶ filled, fsynced ─▶ store-2 ─▶ CURRENT names it ─▶ store-1 emptied
//!                                                      ─▶ log's space reserved ─▶ store-1 removed
//! ```
//!
//! On a blank volume, the new directory is built as `store-1.formatting` and becomes `store-1`, as in a
//! format.
//!
//! The new log needs the space of the old one, so only its first segment is reserved before the switch.
//! The switch is unfinished as long as the old directory's name exists. The next start finishes it.

use std::fs;
use std::io;
use std::path::PathBuf;

use super::{
    Content, FIRST, FORMATTING, Identity, Stamp, StoreDir, Volume, make, remove_unfinished,
};
use crate::files::{empty_directory, remove_tree_if_exists, sync_directory};
use crate::log::segment::{self, Space};
use crate::log::{Geometry, LogError};
use crate::step::Step;

const PREFIX: &str = "store-";
const REWRITING: &str = ".rewriting";

fn name_of(identity: &Identity) -> String {
    format!("{PREFIX}{}", identity.incarnation)
}

impl Volume {
    /// Creates a directory with an empty log, stamped as initialized, for a member of a later incarnation or for any
    /// member on a blank volume. First removes the leftovers of earlier attempts to free their space.
    pub fn begin_store_dir(&self, identity: Identity, log: Geometry) -> Result<StoreDir, LogError> {
        let making = self.unfinished(&identity);
        let name = name_of(&identity);
        let stamp = Stamp {
            is_initialized: true,
            ..Stamp::new(identity, log)
        };
        if let Content::Blank = self.content()? {
            return self.begin_first(stamp);
        }
        let in_use = self.current()?;
        if name == FIRST || in_use.as_deref().is_none_or(|in_use| in_use == name) {
            let reason = format!("{name} cannot replace {in_use:?}");
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, reason).into());
        }
        let is_left = |path: &PathBuf| {
            let left = path.file_name().map(|name| name.to_string_lossy());
            left.is_some_and(|left| left == name || left.ends_with(REWRITING))
        };
        for left in self.directories()?.iter().filter(|path| is_left(path)) {
            remove_unfinished(left)?;
        }
        make(&making, &stamp, Space::FirstSegment)?;
        StoreDir::open(making)
    }

    fn unfinished(&self, identity: &Identity) -> PathBuf {
        self.root.join(name_of(identity) + REWRITING)
    }

    /// Removes an unfinished directory, to free its space. A finished directory stays.
    pub fn abandon_store_dir(&self, identity: &Identity) -> io::Result<()> {
        let (making, first) = (self.root.join(FORMATTING), self.root.join(FIRST));
        if making.try_exists()? && !first.try_exists()? {
            self.remove_current()?;
        }
        remove_unfinished(&making)?;
        remove_unfinished(&self.unfinished(identity))
    }

    /// Switches to a finished directory, whose content must already be durable. The volume then belongs to the member
    /// in its stamp.
    pub fn switch_to(&self, finished: StoreDir) -> Result<StoreDir, LogError> {
        if finished.directory == self.root.join(FORMATTING) {
            return self.use_first();
        }
        let name = name_of(&finished.stamp().identity);
        let store_dir = self.root.join(&name);
        self.name_directory(&finished.directory, &store_dir)?;
        self.use_directory(&name)?;
        StoreDir::open(store_dir)
    }

    /// Removes all other directories, and reserves the rest of this directory's log.
    pub fn finish_switch(&self, store_dir: &StoreDir) -> io::Result<()> {
        let mut others = self.directories()?;
        others.retain(|path| *path != store_dir.directory);
        for other in &others {
            empty_directory(Step::OldStoreDirEmpty, other)?;
        }
        if others.is_empty() {
            return Ok(());
        }
        segment::reserve(&store_dir.log_directory(), store_dir.stamp().log)?;
        for other in &others {
            remove_tree_if_exists(Step::OldStoreDirRemove, other)?;
            tracing::info!(directory = %other.display(), "removed an obsolete store directory");
        }
        sync_directory(Step::OldStoreDirSync, &self.root)
    }

    /// Returns all store directories, in use or not.
    fn directories(&self) -> io::Result<Vec<PathBuf>> {
        let mut directories = Vec::new();
        for entry in fs::read_dir(&self.root)? {
            let entry = entry?;
            let is_ours = entry.file_name().to_string_lossy().starts_with(PREFIX);
            if is_ours && entry.file_type()?.is_dir() {
                directories.push(entry.path());
            }
        }
        Ok(directories)
    }
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;
    use crate::types::MemberId;

    const LOG: Geometry = Geometry {
        segment_bytes: 8192,
        segments: 3,
    };

    fn identity(incarnation: u16) -> Identity {
        Identity {
            cluster_id: "c".into(),
            incarnation,
            member_id: MemberId::new(incarnation, 1),
            volume_uid: "v".into(),
        }
    }

    fn in_use(volume: &Volume) -> StoreDir {
        match volume.content().unwrap() {
            Content::Stamped(store_dir) => store_dir,
            Content::Blank => panic!("it is stamped"),
        }
    }

    fn names(root: &TempDir) -> Vec<String> {
        let names = fs::read_dir(root.path()).unwrap();
        let mut names: Vec<String> = names
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    #[test]
    fn a_switch_activates_the_new_directory_and_then_removes_the_old_one() {
        let root = TempDir::new().unwrap();
        let volume = Volume::open(root.path()).unwrap();
        volume.format(identity(1), LOG).unwrap();
        assert!(volume.begin_store_dir(identity(1), LOG).is_err(), "in use");
        let unfinished = volume.begin_store_dir(identity(2), LOG).unwrap();
        assert_eq!(in_use(&volume).stamp().identity, identity(1));
        let again = volume.begin_store_dir(identity(2), LOG).unwrap();
        assert_eq!(again.directory, unfinished.directory);
        volume.switch_to(again).unwrap();
        let store_dir = in_use(&volume);
        assert_eq!(store_dir.stamp().identity, identity(2));
        assert!(store_dir.stamp().is_initialized);
        assert_eq!(names(&root), ["CURRENT", "lock", "store-1", "store-2"]);
        volume.finish_switch(&store_dir).unwrap();
        assert_eq!(names(&root), ["CURRENT", "lock", "store-2"]);
        for slot in 0..LOG.segments {
            use std::os::unix::fs::MetadataExt;
            let segment = store_dir.log_directory().join(format!("segment-{slot:04}"));
            let metadata = fs::metadata(segment).unwrap();
            assert_eq!(metadata.len(), u64::from(LOG.segment_bytes));
            assert!(metadata.blocks() * 512 >= metadata.len(), "reserved");
        }
    }

    #[test]
    fn either_member_cleans_up_an_interrupted_switch_at_startup() {
        let root = TempDir::new().unwrap();
        let volume = Volume::open(root.path()).unwrap();
        volume.format(identity(1), LOG).unwrap();
        volume.begin_store_dir(identity(2), LOG).unwrap();
        volume.begin_store_dir(identity(4), LOG).unwrap();
        volume.abandon_store_dir(&identity(4)).unwrap();
        volume.finish_switch(&in_use(&volume)).unwrap();
        assert_eq!(names(&root), ["CURRENT", "lock", "store-1"]);
        volume.begin_store_dir(identity(3), LOG).unwrap();
        let unfinished = volume.begin_store_dir(identity(2), LOG).unwrap();
        let only = ["CURRENT", "lock", "store-1", "store-2.rewriting"];
        assert_eq!(names(&root), only, "the other try's space is free");
        let named = root.path().join("store-2");
        fs::rename(&unfinished.directory, named).unwrap();
        let made_anew = volume.begin_store_dir(identity(2), LOG).unwrap();
        volume.switch_to(made_anew).unwrap();
        assert!(volume.begin_store_dir(identity(2), LOG).is_err(), "in use");
        fs::create_dir(root.path().join("store-9.rewriting")).unwrap();
        volume.finish_switch(&in_use(&volume)).unwrap();
        assert_eq!(names(&root), ["CURRENT", "lock", "store-2"]);
    }
}
