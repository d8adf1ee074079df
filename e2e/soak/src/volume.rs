//! A small file system that can be made full. Mounting it needs root.

use std::ffi::CString;
use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use rustix::mount::{MountFlags, UnmountFlags, mount, mount_remount, unmount};

/// A tmpfs takes memory only for what it holds.
const SIZE: &str = "size=2g";

pub struct SmallVolume {
    pub path: PathBuf,
}

impl SmallVolume {
    pub fn mount(path: PathBuf) -> Result<SmallVolume> {
        fs::create_dir(&path)?;
        let options = CString::new(SIZE)?;
        mount("soak", &path, "tmpfs", MountFlags::empty(), &*options)
            .context("mounting a tmpfs needs root")?;
        Ok(SmallVolume { path })
    }

    /// Shrinks the file system to what it holds. Fails if that grows meanwhile.
    pub fn fill(&self) -> Result<()> {
        let stats = rustix::fs::statvfs(&self.path)?;
        let used_bytes = (stats.f_blocks - stats.f_bfree) * stats.f_frsize;
        self.remount(&format!("size={used_bytes}"))
    }

    pub fn expand(&self) -> Result<()> {
        self.remount(SIZE)
    }

    fn remount(&self, options: &str) -> Result<()> {
        mount_remount(&self.path, MountFlags::empty(), options).context("resize the volume")
    }
}

impl Drop for SmallVolume {
    fn drop(&mut self) {
        if let Err(error) = unmount(&self.path, UnmountFlags::DETACH) {
            eprintln!("cannot unmount {}: {error}", self.path.display());
        }
    }
}
