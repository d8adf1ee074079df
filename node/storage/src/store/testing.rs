//! Opens stores for tests.

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::{Held, Store};
use crate::identity::Lineage;
use crate::log::end_process;
use crate::snapshot::{Look, SnapshotHandle, Snapshots, survey};
use crate::spill::Scratch;
use limits::SPILL_FREE_BYTES_MIN;
use state::Bounds;

impl Store {
    /// Opens a store in a directory of its own, with the state of the snapshot at `from`. Blocks while it loads.
    pub fn open(
        root: &Path,
        identity: Lineage,
        from: Option<&Path>,
        bounds: Bounds,
    ) -> io::Result<Arc<Store>> {
        let dir = root.join("snapshots");
        let surveyed = survey(&dir, &identity, Look::Whole)?;
        let snapshots = Snapshots::open(&dir, identity, surveyed)?;
        let held = match from {
            Some(path) => Held::load(&SnapshotHandle::open(path, snapshots.identity())?, bounds)?,
            None => Held::new(bounds),
        };
        let fatal = end_process();
        let scratch = Scratch::open(&root.join("scratch"), SPILL_FREE_BYTES_MIN)?;
        Store::with(snapshots, scratch, held, bounds, fatal)
    }
}
