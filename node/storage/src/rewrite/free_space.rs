//! Frees disk space for a rewrite by removing data that the volume does not need.

use std::io;

use crate::files::{paths_in, remove_if_exists, remove_tree_if_exists};
use crate::identity::StoreDir;
use crate::snapshot::{INSTALLING, SnapshotHandle};
use crate::step::Step;

/// Removes the scratch directory and all snapshot files except `kept` and the `installing` marker. The volume can still
/// start if its log continues from `kept` or starts at 0. Returns whether anything was removed.
pub fn free_space(store_dir: &StoreDir, kept: Option<&SnapshotHandle>) -> io::Result<bool> {
    let scratch = store_dir.scratch_directory();
    let mut has_removed = scratch.try_exists()?;
    remove_tree_if_exists(Step::FreeScratchRemove, &scratch)?;
    let kept = kept.map(SnapshotHandle::paths).unwrap_or_default();
    for path in paths_in(&store_dir.snapshots_directory())? {
        if kept.contains(&path) || path.file_name().is_some_and(|name| name == INSTALLING) {
            continue;
        }
        remove_if_exists(Step::FreeFileRemove, &path)?;
        has_removed = true;
    }
    Ok(has_removed)
}
