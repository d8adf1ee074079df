//! Copies what a power loss leaves of a member's files, except for its log.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Path, length, modification time and inode of a file.
type Listed = (PathBuf, u64, SystemTime, u64);

/// Copies everything but the log as it was at one moment. The processes still run, so the copy is repeated
/// until no file has changed meanwhile.
pub fn copy_files(from: &Path, to: &Path, rng: &mut fastrand::Rng) {
    let files = loop {
        let before = listed(from);
        let read = |(path, ..): &Listed| Some((path.clone(), fs::read(path).ok()?));
        let files: Option<Vec<_>> = before.iter().map(read).collect();
        if let Some(files) = files
            && listed(from) == before
        {
            break files;
        }
    };
    for (path, mut bytes) in files {
        let to = to.join(path.strip_prefix(from).unwrap());
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        if is_unsynced(&path) && !bytes.is_empty() {
            let at = rng.usize(0..bytes.len());
            match rng.u32(0..4) {
                0 => continue,
                1 => bytes.truncate(at),
                2 => bytes[at..].fill(0),
                _ => {}
            }
        }
        fs::write(to, bytes).unwrap();
    }
}

/// Whether a power loss may damage the file. Only temporary files qualify, because a file is synced before it gets its
/// final name.
fn is_unsynced(path: &Path) -> bool {
    path.extension().is_some_and(|is| is == "tmp")
}

fn listed(root: &Path) -> Vec<Listed> {
    let mut listed = Vec::new();
    let mut directories = vec![root.to_owned()];
    while let Some(directory) = directories.pop() {
        // A directory that has vanished makes the next listing differ, so the copy is repeated.
        let Ok(entries) = fs::read_dir(directory) else {
            continue;
        };
        for entry in entries {
            let path = entry.unwrap().path();
            let Ok(is) = fs::metadata(&path) else {
                continue;
            };
            match is.is_dir() {
                true if path.ends_with("store-1/log") => {}
                true => directories.push(path),
                false => listed.push((path, is.len(), is.modified().unwrap(), is.ino())),
            }
        }
    }
    listed.sort();
    listed
}
