//! Takes snapshots on a low-priority thread, since no client waits for them. Apply continues meanwhile, because the
//! snapshot is written from a copy of the state.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use super::{Shared, SharedState};
use crate::snapshot::{Frozen, PayloadSource, SnapshotHandle};
use crate::tiers::Tiers;
use crate::types::LogId;
use state::model::PayloadFacts;

impl SharedState {
    /// Takes a snapshot of the current state. Returns `None` before the first entry, or if the newest snapshot is up to
    /// date. An error leaves older snapshots intact. `flushed(log_id)` must wait until the local log is durable up to
    /// that entry, because a snapshot must never contain an entry that the log could still lose.
    pub async fn take_snapshot<F: Future<Output = io::Result<()>> + Send>(
        &self,
        flushed: impl Fn(LogId) -> F,
    ) -> io::Result<Option<SnapshotHandle>> {
        // A spill is dropped two snapshots later, so snapshots must not overlap.
        let _alone = self.snapshot_lock.lock().await;
        let Some((applied, frozen, payloads)) = self.shared.freeze() else {
            return Ok(None);
        };
        let is_there = || {
            let newest = self.shared.snapshots.newest();
            newest.is_some_and(|newest| newest.position() >= frozen.position)
        };
        if is_there() {
            return Ok(None);
        }
        flushed(applied).await?;
        // A newer snapshot of the leader may have been installed meanwhile.
        if is_there() {
            return Ok(None);
        }
        let shared = self.shared.clone();
        let cut = self.snapshot_thread.run(move || {
            let written = shared.cut(&frozen, payloads)?;
            let published = shared.snapshots.publish(written)?;
            let unneeded = shared.data_mut().payloads.rebase(published.clone());
            drop(unneeded);
            Ok(published)
        });
        cut.await.map(Some)
    }

    /// Takes a snapshot of the state before the first entry. It is never published.
    pub(crate) async fn take_empty_snapshot(&self) -> io::Result<SnapshotHandle> {
        let shared = self.shared.clone();
        let cut = self
            .snapshot_thread
            .run(move || shared.cut(&Frozen::default(), Tiers::default()));
        cut.await
    }
}

impl Shared {
    fn freeze(&self) -> Option<(LogId, Frozen, Tiers)> {
        let data = self.data();
        let applied = data.applied?;
        let frozen = Frozen::of(&data.state, applied, &data.membership);
        Some((applied, frozen, data.payloads.clone()))
    }

    fn cut(&self, frozen: &Frozen, payloads: Tiers) -> io::Result<SnapshotHandle> {
        let mut source = Source {
            payloads,
            is_closing: &self.is_closing,
            failed: false,
        };
        let cut = self.snapshots.write(frozen, &mut source);
        if let (Err(error), true) = (&cut, source.failed) {
            // No later snapshot could succeed. The next start finds out what is damaged.
            (self.fatal)("reading payloads for a snapshot", error);
        }
        cut
    }
}

/// Distinguishes failed payload reads, which exit the process, from failed writes, which only delay the snapshot.
struct Source<'a> {
    payloads: Tiers,
    is_closing: &'a AtomicBool,
    failed: bool,
}

impl PayloadSource for Source<'_> {
    fn payload(&mut self, wanted: &PayloadFacts) -> io::Result<Bytes> {
        if self.is_closing.load(Ordering::Relaxed) {
            return Err(io::Error::other("the store is shutting down"));
        }
        let found = self.payloads.payload(wanted);
        self.failed |= found.is_err();
        found
    }
}
