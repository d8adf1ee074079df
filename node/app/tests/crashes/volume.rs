//! A model of a volume: its current content, and the part that a power loss cannot take away.
//!
//! The model is stricter than most file systems. A name is durable once its directory was fsynced, and bytes are
//! durable once their file was fsynced. Inodes distinguish a renamed file from a new one.

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use storage::step::FileOp;

/// A file's bytes, shared by all moments at which they were the same.
#[derive(Clone)]
struct Blob {
    bytes: Arc<[u8]>,
    hash: blake3::Hash,
}

impl PartialEq for Blob {
    fn eq(&self, other: &Blob) -> bool {
        self.hash == other.hash
    }
}

impl Blob {
    fn new(bytes: Vec<u8>) -> Blob {
        let hash = blake3::hash(&bytes);
        Blob {
            bytes: bytes.into(),
            hash,
        }
    }
}

type Directories = HashMap<u64, BTreeMap<OsString, u64>>;

/// Directories and files by inode.
#[derive(Clone, Default, PartialEq)]
struct Content {
    root: u64,
    directories: Directories,
    files: HashMap<u64, Blob>,
}

fn inode(path: &Path) -> Option<u64> {
    fs::metadata(path).ok().map(|metadata| metadata.ino())
}

impl Content {
    fn read(root: &Path, before: &Content) -> Content {
        let mut content = Content {
            root: inode(root).expect("a volume is there"),
            ..Content::default()
        };
        content.read_directory(root, before);
        content
    }

    fn read_directory(&mut self, path: &Path, before: &Content) {
        let mut names = BTreeMap::new();
        for entry in fs::read_dir(path).unwrap() {
            let entry = entry.unwrap();
            // A member that writes between the steps may have removed the file.
            let Ok(metadata) = entry.metadata() else {
                continue;
            };
            if metadata.is_dir() {
                self.read_directory(&entry.path(), before);
                names.insert(entry.file_name(), metadata.ino());
                continue;
            }
            let Ok(bytes) = fs::read(entry.path()) else {
                continue;
            };
            let known = before.files.get(&metadata.ino());
            let blob = match known.filter(|known| *known.bytes == *bytes) {
                Some(known) => known.clone(),
                None => Blob::new(bytes),
            };
            self.files.insert(metadata.ino(), blob);
            names.insert(entry.file_name(), metadata.ino());
        }
        self.directories.insert(inode(path).unwrap(), names);
    }

    /// Maps the inodes here to those of another volume with the same names.
    fn compare_names(&self, here: u64, other: &Content, there: u64, into: &mut HashMap<u64, u64>) {
        into.insert(here, there);
        for (name, here) in self.directories.get(&here).into_iter().flatten() {
            if let Some(there) = other.directories[&there].get(name) {
                self.compare_names(*here, other, *there, into);
            }
        }
    }

    fn renumbered(&self, inodes: &HashMap<u64, u64>) -> Content {
        // Inodes without a name must not collide with the new ones.
        let new = |old: &u64| inodes.get(old).copied().unwrap_or(old | 1 << 63);
        let names = |names: &BTreeMap<OsString, u64>| {
            let names = names.iter().map(|(name, inode)| (name.clone(), new(inode)));
            names.collect()
        };
        let directories = self.directories.iter();
        let files = self.files.iter();
        Content {
            root: new(&self.root),
            directories: directories
                .map(|(inode, of)| (new(inode), names(of)))
                .collect(),
            files: files
                .map(|(inode, blob)| (new(inode), blob.clone()))
                .collect(),
        }
    }
}

/// A kind of crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CrashKind {
    /// The process is killed. The kernel's memory survives.
    Kill,
    /// The power fails. Names and bytes that were not fsynced change as the two fields say.
    PowerCut { names: Names, bytes: Bytes },
}

/// What a power loss does to names whose directory was not fsynced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Names {
    Kept,
    Lost,
    /// Only the newest change reached the disk: no order is guaranteed.
    Newest,
}

/// What a power loss does to bytes that were not fsynced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bytes {
    Kept,
    Lost,
    /// The file's length reached the disk, but its bytes did not.
    Zeroed,
}

pub const CRASH_KINDS: [CrashKind; 8] = [
    CrashKind::Kill,
    power_cut(Names::Lost, Bytes::Kept),
    power_cut(Names::Lost, Bytes::Lost),
    power_cut(Names::Lost, Bytes::Zeroed),
    power_cut(Names::Kept, Bytes::Lost),
    power_cut(Names::Kept, Bytes::Zeroed),
    power_cut(Names::Newest, Bytes::Kept),
    power_cut(Names::Newest, Bytes::Lost),
];

const fn power_cut(names: Names, bytes: Bytes) -> CrashKind {
    CrashKind::PowerCut { names, bytes }
}

/// What the disk holds, and the part that cannot be lost.
#[derive(Clone, PartialEq)]
struct State {
    now: Content,
    durable: Content,
    /// The last changes of names: the directory, the name, and the inode that it now leads to.
    newest: Vec<(u64, OsString, Option<u64>)>,
}

pub struct ModelDisk {
    root: PathBuf,
    state: State,
    /// True if the path of the next step does not exist yet.
    is_new: bool,
}

impl ModelDisk {
    /// Reads a volume whose whole content is durable.
    pub fn of(root: &Path) -> ModelDisk {
        let now = Content::read(root, &Content::default());
        let durable = now.clone();
        ModelDisk {
            root: root.into(),
            state: State {
                now,
                durable,
                newest: Vec::new(),
            },
            is_new: false,
        }
    }

    /// Reads a volume that was written from what a crash left. After a kill, what was not durable before still is
    /// not.
    pub fn after_crash(root: &Path, crashed: &CrashedVolume) -> ModelDisk {
        let mut disk = ModelDisk::of(root);
        if let Some(was) = &crashed.unsynced {
            let mut inodes = HashMap::new();
            was.now.compare_names(
                was.now.root,
                &disk.state.now,
                disk.state.now.root,
                &mut inodes,
            );
            disk.state.durable = was.durable.renumbered(&inodes);
        }
        disk
    }

    /// Prepares for a step. The disk need not be read, because only steps change it.
    pub fn before(&mut self, act: FileOp<'_>) {
        self.is_new = !act.path().exists();
    }

    /// Records the effect of a step. Returns whether anything has changed.
    pub fn after(&mut self, act: FileOp<'_>, is_done: bool) -> bool {
        let before = self.state.clone();
        if !matches!(act, FileOp::Sync(_) | FileOp::SyncDirectory(_)) {
            self.state.now = Content::read(&self.root, &before.now);
            self.note_names(&before.now);
        }
        if let Some(inode) = inode(act.path()).filter(|_| is_done) {
            self.make_durable(act, inode);
        }
        before != self.state
    }

    fn note_names(&mut self, before: &Content) {
        let State {
            now,
            durable,
            newest,
        } = &mut self.state;
        if now.directories == before.directories {
            return;
        }
        newest.clear();
        let none = BTreeMap::new();
        for (directory, names) in &now.directories {
            // Nothing in a new directory is durable yet.
            durable.directories.entry(*directory).or_default();
            let before = before.directories.get(directory).unwrap_or(&none);
            for name in names.keys().chain(before.keys()) {
                let leads_to = names.get(name).copied();
                if leads_to != before.get(name).copied() {
                    newest.push((*directory, name.clone(), leads_to));
                }
            }
        }
    }

    fn make_durable(&mut self, act: FileOp<'_>, inode: u64) {
        let State { now, durable, .. } = &mut self.state;
        match act {
            // The inode's number may have belonged to another file before.
            FileOp::Create(_) if self.is_new => drop(durable.files.remove(&inode)),
            FileOp::MakeDirectory(_) if self.is_new => {
                durable.directories.insert(inode, BTreeMap::new());
            }
            FileOp::Sync(_) => {
                if let Some(bytes) = now.files.get(&inode) {
                    durable.files.insert(inode, bytes.clone());
                }
            }
            FileOp::SyncDirectory(_) => {
                // The directory that contains the volume is not part of the model.
                if let Some(names) = now.directories.get(&inode) {
                    durable.directories.insert(inode, names.clone());
                }
            }
            _ => {}
        }
    }

    /// Returns what a crash of this kind would leave now.
    pub fn at(&self, kind: CrashKind) -> CrashedVolume {
        match kind {
            CrashKind::Kill => CrashedVolume {
                tree: self.state.tree(Names::Kept, Bytes::Kept),
                unsynced: Some(Arc::new(self.state.clone())),
            },
            CrashKind::PowerCut { names, bytes } => {
                CrashedVolume::durable(self.state.tree(names, bytes))
            }
        }
    }
}

impl State {
    fn tree(&self, names: Names, bytes: Bytes) -> Tree {
        let mut directories = match names {
            Names::Kept => self.now.directories.clone(),
            Names::Lost | Names::Newest => self.durable.directories.clone(),
        };
        if names == Names::Newest {
            for (directory, name, leads_to) in &self.newest {
                let names = directories.entry(*directory).or_default();
                match leads_to {
                    Some(inode) => names.insert(name.clone(), *inode),
                    None => names.remove(name),
                };
            }
        }
        let mut tree = Tree::default();
        let mut first_names = HashMap::<u64, PathBuf>::new();
        for (path, inode) in walk(&directories, self.now.root, Path::new("")) {
            let entry = if self.durable.directories.contains_key(&inode) {
                Entry::Directory
            } else if let Some(first) = first_names.get(&inode) {
                Entry::HardLink(first.clone())
            } else {
                first_names.insert(inode, path.clone());
                Entry::File(self.bytes_of(inode, bytes))
            };
            tree.0.insert(path, entry);
        }
        tree
    }

    fn bytes_of(&self, inode: u64, bytes: Bytes) -> Blob {
        let durable = self.durable.files.get(&inode);
        let now = self.now.files.get(&inode);
        let empty = || Blob::new(Vec::new());
        match (bytes, now) {
            (Bytes::Kept, Some(now)) => now.clone(),
            (Bytes::Zeroed, Some(now)) => {
                let mut bytes = durable.map_or(Vec::new(), |durable| durable.bytes.to_vec());
                bytes.resize(now.bytes.len(), 0);
                Blob::new(bytes)
            }
            _ => durable.cloned().unwrap_or_else(empty),
        }
    }
}

/// Returns the paths below a directory, sorted, with their inodes.
fn walk(directories: &Directories, inode: u64, path: &Path) -> Vec<(PathBuf, u64)> {
    let mut found = Vec::new();
    for (name, inode) in directories.get(&inode).into_iter().flatten() {
        found.push((path.join(name), *inode));
        found.extend(walk(directories, *inode, &path.join(name)));
    }
    found
}

/// A volume as a crash leaves it.
#[derive(Clone)]
pub struct CrashedVolume {
    tree: Tree,
    /// The state at a kill, from which a later power loss can still take what was not fsynced.
    unsynced: Option<Arc<State>>,
}

impl CrashedVolume {
    pub fn durable(tree: Tree) -> CrashedVolume {
        let unsynced = None;
        CrashedVolume { tree, unsynced }
    }

    pub fn tree(&self) -> &Tree {
        &self.tree
    }

    /// Returns an id that is equal for two volumes if their content and their unsynced part are equal.
    pub fn id(&self) -> ContentId {
        let now = self.tree.id();
        let Some(state) = &self.unsynced else {
            return now;
        };
        let lost = [
            (Names::Lost, Bytes::Kept),
            (Names::Kept, Bytes::Lost),
            (Names::Lost, Bytes::Lost),
        ]
        .map(|(names, bytes)| state.tree(names, bytes).id());
        if lost.iter().all(|lost| *lost == now) {
            return now;
        }
        let mut hasher = blake3::Hasher::new();
        hasher.update(now.as_bytes());
        for lost in lost {
            hasher.update(lost.as_bytes());
        }
        hasher.finalize()
    }
}

/// The content of a volume, which can be written to a directory again.
#[derive(Clone, Default)]
pub struct Tree(BTreeMap<PathBuf, Entry>);

#[derive(Clone)]
enum Entry {
    Directory,
    File(Blob),
    /// Another name of the file at an earlier path. Unlike a copy, it shares that file's durable bytes.
    HardLink(PathBuf),
}

pub type ContentId = blake3::Hash;

impl Tree {
    pub fn of(root: &Path) -> Tree {
        ModelDisk::of(root).at(CrashKind::Kill).tree
    }

    /// Returns an id that is equal for the same names and bytes.
    pub fn id(&self) -> ContentId {
        let mut hasher = blake3::Hasher::new();
        for (path, entry) in &self.0 {
            hasher.update(path.as_os_str().as_encoded_bytes());
            let (kind, content): (u8, &[u8]) = match entry {
                Entry::Directory => (0, &[]),
                Entry::File(blob) => (1, blob.hash.as_bytes()),
                Entry::HardLink(to) => (2, to.as_os_str().as_encoded_bytes()),
            };
            hasher.update(&[0, kind]).update(content).update(&[0]);
        }
        hasher.finalize()
    }

    pub fn write_to(&self, root: &Path) {
        for (path, entry) in &self.0 {
            let path = root.join(path);
            match entry {
                Entry::Directory => fs::create_dir(path).unwrap(),
                Entry::File(blob) => fs::write(path, &blob.bytes).unwrap(),
                Entry::HardLink(to) => fs::hard_link(root.join(to), path).unwrap(),
            }
        }
    }

    /// Returns the files whose bytes differ, with their bytes here and in `other`.
    pub fn changed<'a>(&'a self, other: &'a Tree) -> Vec<(&'a Path, &'a [u8], &'a [u8])> {
        let mut changed = Vec::new();
        for (path, entry) in &self.0 {
            if let (Entry::File(here), Some(Entry::File(there))) = (entry, other.0.get(path))
                && here.hash != there.hash
            {
                changed.push((path.as_path(), &*here.bytes, &*there.bytes));
            }
        }
        changed
    }
}
