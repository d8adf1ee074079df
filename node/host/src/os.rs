//! The calls that differ between Linux and macOS. `--cfg=portable` selects the code for macOS on Linux too, so that it
//! can be tested there.
//!
//! Syncs need no wrapper: on macOS, `File::sync_all` and `File::sync_data` use `F_FULLFSYNC`.

use std::num::NonZeroU64;

use rustix::process::Pid;

#[cfg(all(target_os = "linux", not(portable)))]
mod linux;
#[cfg(all(target_os = "linux", not(portable)))]
pub use self::linux::*;
#[cfg(any(not(target_os = "linux"), portable))]
mod portable;
#[cfg(any(not(target_os = "linux"), portable))]
pub use self::portable::*;

/// A hint for the page cache.
#[derive(Debug, Clone, Copy)]
pub enum Advice {
    /// Drops the file's clean pages.
    DontNeed,
    /// Starts writing a range to the disk.
    WriteBack {
        offset: u64,
        length: NonZeroU64,
    },
    /// Disables read-ahead.
    Random,
    Normal,
}

pub struct Process {
    pub id: Pid,
    pub parent: Pid,
    /// Clock ticks since boot, or 0 if unknown.
    pub started: u64,
}
