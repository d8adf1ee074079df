//! Replaces the whole state by a snapshot from the leader.

use std::io;

use openraft::alias::SnapshotMetaOf;

use super::{AppliedState, SharedState, Touched, meta_of};
use crate::background::blocking;
use crate::files::bail_corrupt;
use crate::snapshot::{Loaded, Prepared, SnapshotHandle, load};
use crate::types::TypeConfig;

impl SharedState {
    /// Installs a verified snapshot. An error leaves the state as it was.
    pub(crate) async fn install(
        &self,
        meta: SnapshotMetaOf<TypeConfig>,
        handle: SnapshotHandle,
    ) -> io::Result<()> {
        let (state, mut lock) = match handle.take_prepared() {
            Some(Prepared { state, lock }) => (Some(state), lock),
            // A snapshot in progress holds a copy of the state, and memory has room for only two.
            None => (None, self.abort_snapshot().await),
        };
        let shared = self.shared.clone();
        let installed = blocking(move || {
            let handle = shared.snapshots.adopt(&handle)?;
            if meta_of(&handle.header)? != meta {
                bail_corrupt!("the snapshot does not match its announced metadata");
            }
            shared.stamp_feature_level(handle.header.meta.feature_level)?;
            let Loaded { state, snapshot } = match state {
                Some(state) => Loaded {
                    state,
                    snapshot: handle,
                },
                None => load(&handle, shared.limits)?,
            };
            shared.snapshots.mark_installing(&snapshot)?;
            let snapshot = shared.snapshots.publish(snapshot)?;
            let data = AppliedState::of(Loaded { state, snapshot })?;
            let progress = data.progress();
            let (rules, takeover) = (data.state.access().cloned(), data.state.takeover_summary());
            let before = std::mem::replace(&mut *shared.data_mut(), data);
            shared.publish_rules(rules);
            shared.publish_takeover(takeover);
            shared.progress.send_replace(progress);
            shared.touch(Touched::all());
            drop(before);
            lock.discard();
            Ok(())
        });
        installed.await
    }
}
