//! Cuts snapshots. No client waits for a snapshot, so the thread has a low priority. The state goes on meanwhile: a
//! cut works on copies of rows and payloads.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use super::{Shared, Store};
use crate::snapshot::{Frozen, PayloadSource, SnapshotHandle};
use crate::tiers::Tiers;
use crate::types::LogId;
use state::row::PayloadFacts;

impl Store {
    /// Cuts a snapshot of the current state. Returns `None` if the newest snapshot already has it, or before the
    /// first entry. An error leaves the older snapshots as they were. `flushed(log_id)` must return once the local
    /// log is durable up to that entry, because a snapshot must never hold an entry that the log could still lose.
    pub async fn cut_snapshot<F: Future<Output = io::Result<()>> + Send>(
        &self,
        flushed: impl Fn(LogId) -> F,
    ) -> io::Result<Option<SnapshotHandle>> {
        // Payloads leave their spill after the next cut but one, so one cut must end before the next begins.
        let _alone = self.cutting.lock().await;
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
        let cut = self.cutter.run(move || {
            let written = shared.cut(&frozen, payloads)?;
            let published = shared.snapshots.publish(written)?;
            let unneeded = shared.held_mut().payloads.rest_on(published.clone());
            drop(unneeded);
            Ok(published)
        });
        cut.await.map(Some)
    }

    /// Cuts a snapshot of the state before the first entry. It is never published.
    pub(crate) async fn cut_nothing(&self) -> io::Result<SnapshotHandle> {
        let shared = self.shared.clone();
        let cut = self
            .cutter
            .run(move || shared.cut(&Frozen::default(), Tiers::default()));
        cut.await
    }
}

impl Shared {
    fn freeze(&self) -> Option<(LogId, Frozen, Tiers)> {
        let held = self.held();
        let applied = held.applied?;
        let frozen = Frozen::of(&held.state, applied, &held.membership);
        Some((applied, frozen, held.payloads.clone()))
    }

    fn cut(&self, frozen: &Frozen, payloads: Tiers) -> io::Result<SnapshotHandle> {
        let mut source = Source {
            payloads,
            is_ending: &self.is_ending,
            failed: false,
        };
        let cut = self.snapshots.write(frozen, &mut source);
        if let (Err(error), true) = (&cut, source.failed) {
            // No later cut would succeed. The next start finds out what is damaged.
            (self.fatal)("reading payloads for a snapshot", error);
        }
        cut
    }
}

/// The payloads of a cut. A failed write only delays the snapshot, a failed read ends the process.
struct Source<'a> {
    payloads: Tiers,
    is_ending: &'a AtomicBool,
    failed: bool,
}

impl PayloadSource for Source<'_> {
    fn payload(&mut self, wanted: &PayloadFacts) -> io::Result<Bytes> {
        if self.is_ending.load(Ordering::Relaxed) {
            return Err(io::Error::other("the store is ending"));
        }
        let found = self.payloads.payload(wanted);
        self.failed |= found.is_err();
        found
    }
}
