//! Makes every write to a volume hang, as a failing cloud disk does.

use anyhow::{Result, ensure};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Thaws the volume when it is dropped.
pub struct FrozenVolume(PathBuf);

impl FrozenVolume {
    pub fn freeze(path: PathBuf) -> Result<FrozenVolume> {
        // Otherwise this would freeze the machine's own file system.
        let is_mount = path.metadata()?.dev() != path.join("..").metadata()?.dev();
        ensure!(is_mount, "{} has no file system of its own", path.display());
        fsfreeze("--freeze", &path).map(|()| FrozenVolume(path))
    }
}

impl Drop for FrozenVolume {
    fn drop(&mut self) {
        thaw(&self.0);
    }
}

/// Does nothing unless the volume is frozen.
pub(super) fn thaw(path: &Path) {
    let _ = fsfreeze("--unfreeze", path);
}

fn fsfreeze(action: &str, path: &Path) -> Result<()> {
    let output = Command::new("fsfreeze").arg(action).arg(path).output()?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}
