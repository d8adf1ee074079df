//! Frees disk space for a rewrite by removing data that the volume does not need.

use std::io;

use crate::files::{paths_in, remove_if_there, remove_tree_if_there};
use crate::identity::Home;
use crate::snapshot::{INSTALLING, SnapshotHandle};
use crate::step::Step;

/// Removes the scratch directory and all snapshot files except `kept` and the `installing` marker. The volume can still
/// start if its log continues from `kept` or starts at 0. Returns whether anything was removed.
pub fn spare(home: &Home, kept: Option<&SnapshotHandle>) -> io::Result<bool> {
    let scratch = home.scratch_directory();
    let mut has_removed = scratch.try_exists()?;
    remove_tree_if_there(Step::SpareScratchRemove, &scratch)?;
    for path in paths_in(&home.snapshots_directory())? {
        let is_kept = kept.is_some_and(|kept| kept.path() == path);
        if is_kept || path.file_name().is_some_and(|name| name == INSTALLING) {
            continue;
        }
        remove_if_there(Step::SpareFileRemove, &path)?;
        has_removed = true;
    }
    Ok(has_removed)
}
