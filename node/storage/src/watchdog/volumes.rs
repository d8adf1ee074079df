//! Finds the watchdog of a file by its path, so that every step on a member's volume is timed. Tests and the simulator
//! run several members in one process.

use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock, Weak};

use super::{Call, Timer, Watchdog};

/// Oldest first.
static VOLUMES: RwLock<Vec<(PathBuf, Weak<Watchdog>)>> = RwLock::new(Vec::new());

impl Watchdog {
    /// Returns a new watchdog, which times the calls under `root` until it is dropped.
    pub fn for_volume(root: &Path) -> Arc<Watchdog> {
        let watchdog = Arc::default();
        let mut volumes = VOLUMES.write().unwrap_or_else(PoisonError::into_inner);
        volumes.retain(|(_, other)| other.strong_count() > 0);
        volumes.push((root.into(), Arc::downgrade(&watchdog)));
        watchdog
    }

    /// `None` outside a member's volume, as in the CLI.
    pub(crate) fn of(path: &Path) -> Option<Arc<Watchdog>> {
        let volumes = VOLUMES.read().unwrap_or_else(PoisonError::into_inner);
        let found = volumes.iter().filter(|(root, _)| path.starts_with(root));
        found.rev().find_map(|(_, it)| it.upgrade())
    }

    pub(crate) fn time_at(path: &Path, call: Call) -> Option<Timer> {
        Some(Watchdog::of(path)?.time(call))
    }
}

/// Times a change of a file that is no `Step`.
pub fn timed_write<T>(path: &Path, write: impl FnOnce() -> T) -> T {
    let _timer = Watchdog::time_at(path, Call::BulkWrite);
    write()
}
