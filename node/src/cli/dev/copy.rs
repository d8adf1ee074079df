//! Notices that a data folder is a copy. People copy the folder of a running store, and each of its files is then from
//! a slightly later moment than the one before. The copy should serve what was there when the copying began.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use storage::identity::Home;

/// Holds its own inode number. A copy of it is another file, with another number.
const INODE_FILE: &str = "inode";

/// Prepares the store of a copied folder for its first start. Returns whether the folder is a copy.
pub fn admit(data_dir: &Path, home: Option<&Home>) -> io::Result<bool> {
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
