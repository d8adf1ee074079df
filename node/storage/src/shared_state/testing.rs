//! Opens stores for tests.

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::{AppliedState, SharedState};
use crate::identity::Lineage;
use crate::log::end_process;
use crate::snapshot::{SnapshotHandle, Snapshots, Verification, scan};
use crate::spill::Scratch;
use limits::SPILL_FREE_BYTES_MIN;
use state::model::Limits;

impl SharedState {
    /// Opens a store in a directory of its own, with the state of the snapshot at `from`. Blocks while it loads.
    pub fn open(
        root: &Path,
        identity: Lineage,
        from: Option<&Path>,
        limits: Limits,
    ) -> io::Result<Arc<SharedState>> {
        let dir = root.join("snapshots");
        let scanned = scan(&dir, &identity, Verification::Full)?;
        let snapshots = Snapshots::open(&dir, identity, scanned)?;
        let data = match from {
            Some(path) => {
                AppliedState::load(&SnapshotHandle::open(path, snapshots.identity())?, limits)?
            }
            None => AppliedState::new(limits),
        };
        let fatal = end_process();
        let scratch = Scratch::open(&root.join("scratch"), SPILL_FREE_BYTES_MIN)?;
        SharedState::with(snapshots, scratch, data, limits, fatal)
    }
}
