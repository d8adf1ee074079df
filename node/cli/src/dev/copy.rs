//! Detects a copied data directory. If the store was running, its files were copied at slightly different times. The
//! copy should serve the state from when copying began.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use storage::identity::StoreDir;

/// Contains its own inode number, which no longer matches in a copy.
const INODE_FILE: &str = "inode";

/// Prepares a copied store for its first start. Returns whether the directory is a copy.
pub fn accept(data_dir: &Path, home: Option<&StoreDir>) -> io::Result<bool> {
    let path = data_dir.join(INODE_FILE);
    let file = OpenOptions::new().create(true).append(true).open(&path)?;
    let number = file.metadata()?.ino().to_string();
    let before = fs::read_to_string(&path)?;
    if before == number {
        return Ok(false);
    }
    let copied = home.filter(|_| !before.is_empty());
    if let Some(home) = copied {
        home.accept_copy()?;
    }
    fs::write(&path, number)?;
    Ok(copied.is_some())
}
