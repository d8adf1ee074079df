//! What a power loss would leave of a volume. The files are real; this records how their durable state differs.
//!
//! Each unsynced sector survives or not, independently. A directory goes back to any of its states since its last sync,
//! so a rename is atomic. Changes that are not a `Step` count as durable.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use storage::step::FileOp;

const SECTOR_BYTES: u64 = 512;

/// The open handles keep deleted files readable, and their inode numbers unique.
type Listing = BTreeMap<OsString, Arc<File>>;

/// Unsynced changes, by inode number.
#[derive(Default)]
pub struct Image {
    files: BTreeMap<u64, Unsynced>,
    /// Every earlier state of a directory since its last sync.
    directories: BTreeMap<u64, Vec<Listing>>,
}

struct Unsynced {
    _handle: File,
    durable_bytes: u64,
    /// The durable content of the overwritten sectors, by offset.
    sectors: BTreeMap<u64, Vec<u8>>,
}

impl Image {
    pub fn before(&mut self, operation: FileOp<'_>) -> io::Result<()> {
        match operation {
            FileOp::Write(path, offset, bytes) => self.save_sectors(path, offset, bytes as u64),
            FileOp::Resize(path) | FileOp::Reserve(path, _) => self.save_sectors(path, 0, 0),
            FileOp::Create(path) | FileOp::MakeDirectory(path) if path.exists() => Ok(()),
            FileOp::Create(path)
            | FileOp::MakeDirectory(path)
            | FileOp::Rename(path)
            | FileOp::Remove(path) => self.save_parent(path),
            FileOp::Sync(_) | FileOp::SyncDirectory(_) => Ok(()),
        }
    }

    /// Call it only if the operation succeeded.
    pub fn after(&mut self, operation: FileOp<'_>) -> io::Result<()> {
        match operation {
            FileOp::Sync(path) => drop(self.files.remove(&fs::metadata(path)?.ino())),
            FileOp::SyncDirectory(path) => {
                self.directories.remove(&fs::metadata(path)?.ino());
            }
            _ => {}
        }
        Ok(())
    }

    fn save_sectors(&mut self, path: &Path, offset: u64, bytes: u64) -> io::Result<()> {
        let file = File::open(path)?;
        let metadata = file.metadata()?;
        let unsynced = self.files.entry(metadata.ino()).or_insert(Unsynced {
            _handle: file.try_clone()?,
            durable_bytes: metadata.len(),
            sectors: BTreeMap::new(),
        });
        let first = offset - offset % SECTOR_BYTES;
        let mut old = vec![0; (offset + bytes - first).next_multiple_of(SECTOR_BYTES) as usize];
        // A short read leaves zeros, which is what a sector beyond the end holds.
        file.read_at(&mut old, first)?;
        let offsets = (first..).step_by(SECTOR_BYTES as usize);
        for (offset, sector) in offsets.zip(old.chunks(SECTOR_BYTES as usize)) {
            let saved = unsynced.sectors.entry(offset);
            saved.or_insert_with(|| sector.to_vec());
        }
        Ok(())
    }

    fn save_parent(&mut self, path: &Path) -> io::Result<()> {
        let parent = path.ancestors().skip(1).find(|parent| parent.exists());
        let parent = parent.ok_or(io::ErrorKind::NotFound)?;
        let earlier = self.directories.entry(fs::metadata(parent)?.ino());
        let earlier = earlier.or_default();
        earlier.push(list(parent, earlier.last())?);
        Ok(())
    }

    /// Replaces the tree at `root` with one that a power loss could have left. All its files are new.
    pub fn lose_power(self, root: &Path, rng: &mut fastrand::Rng) -> io::Result<()> {
        let old = root.with_extension("old");
        fs::rename(root, &old)?;
        self.copy(&File::open(&old)?, root, rng)?;
        fs::remove_dir_all(old)
    }

    fn copy(&self, from: &File, to: &Path, rng: &mut fastrand::Rng) -> io::Result<()> {
        let metadata = from.metadata()?;
        let path = PathBuf::from(format!("/proc/self/fd/{}", from.as_raw_fd()));
        if metadata.is_dir() {
            let (now, earlier) = (list(&path, None)?, self.directories.get(&metadata.ino()));
            // Losing every change is the hardest case, and must not get rarer as changes add up.
            let earlier = earlier.and_then(|all| match rng.bool() {
                true => all.first(),
                false => all.get(rng.usize(..=all.len())),
            });
            fs::create_dir(to)?;
            for (name, entry) in earlier.unwrap_or(&now) {
                self.copy(entry, &to.join(name), rng)?;
            }
            return Ok(());
        }
        let mut content = fs::read(path)?;
        if let Some(unsynced) = self.files.get(&metadata.ino()) {
            let lost_percent = [0, 50, 100][rng.usize(..3)];
            for (offset, old) in &unsynced.sectors {
                if rng.u8(..100) < lost_percent {
                    let sector = content.iter_mut().skip(*offset as usize);
                    sector.zip(old).for_each(|(byte, old)| *byte = *old);
                }
            }
            if rng.bool() {
                content.truncate(unsynced.durable_bytes as usize);
            }
        }
        fs::write(to, content)
    }
}

/// Shares handles with `previous`. Otherwise their number is files times changes, which can exceed the limit.
fn list(directory: &Path, previous: Option<&Listing>) -> io::Result<Listing> {
    let open = |entry: io::Result<fs::DirEntry>| {
        let entry = entry?;
        let name = entry.file_name();
        let handle = match previous.and_then(|previous| previous.get(&name)) {
            Some(handle) if handle.metadata()?.ino() == entry.metadata()?.ino() => handle.clone(),
            _ => Arc::new(File::open(entry.path())?),
        };
        Ok((name, handle))
    };
    fs::read_dir(directory)?.map(open).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Returns every content that `name` can have after these steps and a power loss.
    fn outcomes(steps: &[&str], name: &str) -> BTreeSet<Option<Vec<u8>>> {
        let outcome = |seed| {
            let dir = tempfile::tempdir().unwrap();
            let root = dir.path().join("volume");
            let (file, renamed) = (root.join("file"), root.join("renamed"));
            fs::create_dir(&root).unwrap();
            fs::write(&file, [1; 1024]).unwrap();
            let mut image = Image::default();
            for step in steps {
                let operation = match *step {
                    "write" => FileOp::Write(&file, 0, 1024),
                    "sync" => FileOp::Sync(&file),
                    "rename" => FileOp::Rename(&renamed),
                    _ => FileOp::SyncDirectory(&root),
                };
                image.before(operation).unwrap();
                match operation {
                    FileOp::Write(..) => fs::write(&file, [2; 1024]).unwrap(),
                    FileOp::Rename(_) => fs::rename(&file, &renamed).unwrap(),
                    _ => {}
                }
                image.after(operation).unwrap();
            }
            let rng = &mut fastrand::Rng::with_seed(seed);
            image.lose_power(&root, rng).unwrap();
            let content = fs::read(root.join(name)).ok()?;
            Some(vec![content[0], content[512]])
        };
        (0..64).map(outcome).collect()
    }

    #[test]
    fn only_unsynced_sectors_and_names_can_be_lost() {
        let torn = [[1, 1], [1, 2], [2, 1], [2, 2]].map(|it| Some(it.to_vec()));
        assert_eq!(outcomes(&["write"], "file"), torn.into());
        let written = Some(vec![2, 2]);
        assert_eq!(
            outcomes(&["write", "sync"], "file"),
            [written.clone()].into()
        );
        let renamed = ["write", "sync", "rename", "sync directory"];
        let either = [None, written.clone()];
        assert_eq!(outcomes(&renamed[..3], "renamed"), either.into());
        assert_eq!(outcomes(&renamed, "renamed"), [written].into());
    }

    #[test]
    fn the_states_of_a_directory_share_one_handle_for_each_file() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        let paths = Vec::from_iter((0..20).map(|name| root.join(name.to_string())));
        let mut image = Image::default();
        for path in &paths {
            image.before(FileOp::Create(path)).unwrap();
            fs::write(path, []).unwrap();
        }
        // A file that replaces another needs its own handle.
        image.before(FileOp::Rename(&paths[0])).unwrap();
        fs::remove_file(&paths[0]).unwrap();
        fs::write(&paths[0], []).unwrap();
        image.before(FileOp::Remove(&paths[0])).unwrap();

        let handles = fs::read_dir("/proc/self/fd").unwrap().flatten();
        let open = handles.filter_map(|handle| fs::read_link(handle.path()).ok());
        assert_eq!(open.filter(|path| path.starts_with(&root)).count(), 21);
    }
}
