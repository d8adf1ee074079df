//! Takes snapshots on a low-priority thread, since no client waits for them. Apply continues meanwhile, because the
//! snapshot is written from a copy of the state.

use std::io;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tokio::sync::OwnedMutexGuard;

use super::{Shared, SharedState};
use crate::snapshot::{Cleanup, Frozen, NewFile, PayloadSource, Position, SnapshotHandle, Staged};
use crate::tiers::{Cold, Tiers};
use crate::types::LogId;
use state::model::{Feature, PayloadFacts};

impl SharedState {
    /// Takes a snapshot of the current state. Returns `None` before the first entry, if the newest snapshot is up to
    /// date, or if an install aborts it. An error leaves older snapshots intact. `flushed(log_id)` must wait until the
    /// local log is durable up to that entry, because a snapshot must never contain an entry that the log could still
    /// lose.
    pub async fn take_snapshot<F: Future<Output = io::Result<()>> + Send>(
        &self,
        flushed: impl Fn(LogId) -> F,
    ) -> io::Result<Option<SnapshotHandle>> {
        // A spill is dropped two snapshots later, so snapshots must not overlap.
        let _alone = self.lock_snapshots().await?;
        self.take(flushed, None).await
    }

    /// Like `take_snapshot`, but takes a checkpoint exactly if that would drop a payload file, even of an unchanged
    /// state.
    pub async fn clean_up<F: Future<Output = io::Result<()>> + Send>(
        &self,
        flushed: impl Fn(LogId) -> F,
        cleanup: Cleanup,
    ) -> io::Result<Option<SnapshotHandle>> {
        let _alone = self.lock_snapshots().await?;
        if !self.read(|state| state.feature_level().has(Feature::Checkpoints)) {
            return Ok(None);
        }
        let taken = self.take(flushed, Some(cleanup)).await;
        // This also follows a failure, which may have been for lack of space.
        let shared = self.shared.clone();
        self.snapshot_thread
            .run(move || shared.snapshots.release_older(cleanup))
            .await?;
        taken
    }

    /// Reads the newest checkpoint again. If it is damaged, the next `take_snapshot` replaces it from memory.
    pub async fn verify_checkpoint(&self) -> io::Result<()> {
        let _alone = self.lock_snapshots().await?;
        let shared = self.shared.clone();
        let verify = move || {
            if let Some(newest) = shared.snapshots.newest()
                && !newest.is_intact()?
            {
                tracing::warn!(path = %newest.path().display(), "the checkpoint is damaged; rewriting it");
                shared.is_checkpoint_damaged.store(true, Ordering::Relaxed);
            }
            Ok(())
        };
        self.snapshot_thread.run(verify).await
    }

    /// Removes the snapshots and spills that may hold data which was deleted up to this entry. The newest snapshot must
    /// include the entry.
    pub async fn erase_before(&self, index: u64) -> io::Result<()> {
        let _alone = self.lock_snapshots().await?;
        let shared = self.shared.clone();
        let erase = move || {
            shared.take_idle_spill().map(Cold::discard).transpose()?;
            shared.snapshots.erase_before(index)
        };
        self.snapshot_thread.run(erase).await
    }

    async fn take<F: Future<Output = io::Result<()>> + Send>(
        &self,
        flushed: impl Fn(LogId) -> F,
        cleanup: Option<Cleanup>,
    ) -> io::Result<Option<SnapshotHandle>> {
        let Some((applied, frozen, payloads)) = self.shared.freeze() else {
            return Ok(None);
        };
        let newest = self.shared.snapshots.newest().map(|it| it.position());
        let is_needed = cleanup.is_none() && self.has_resolved_damage();
        if cleanup.is_none() && !self.needs_checkpoint() && newest >= Some(frozen.position) {
            return Ok(None);
        }
        let superseded = self.shared.superseded.notified();
        if self.shared.is_superseded() {
            return Ok(None);
        }
        tokio::select! {
            biased;
            () = superseded => return Ok(None),
            flushed = flushed(applied) => flushed?,
        }
        self.close_spilled_files(payloads.cold.clone()).await?;
        let shared = self.shared.clone();
        let written = self.snapshot_thread.run(move || {
            if cleanup.is_some() {
                let drops = |base| shared.snapshots.would_drop_a_file(&frozen, base, cleanup);
                if !payloads.base().map_or(Ok(false), drops)? {
                    return Ok(None);
                }
            }
            let written = shared.write(&frozen, payloads, cleanup)?;
            let published = shared.snapshots.publish(written)?;
            published.damage.lock().needs_checkpoint &= !is_needed;
            shared.is_checkpoint_damaged.store(false, Ordering::Relaxed);
            let unneeded = shared.data_mut().payloads.rebase(published.clone());
            if let Some(Err(error)) = unneeded.map(Cold::discard) {
                tracing::warn!(%error, "cannot remove spilled payloads gradually");
            }
            Ok(Some(published))
        });
        match written.await {
            Err(_) if self.shared.is_superseded() => Ok(None),
            written => written,
        }
    }

    /// Also discards the payloads of an interrupted transfer, once the log has delivered them instead.
    async fn lock_snapshots(&self) -> io::Result<OwnedMutexGuard<Staged>> {
        let mut staged = self.snapshot_lock.clone().lock_owned().await;
        let last_seq = self.read(|state| state.tables().meta.last_seq);
        if staged.last_seq == 0 || staged.last_seq > last_seq {
            return Ok(staged);
        }
        let discard = move || {
            staged.discard();
            Ok(staged)
        };
        self.snapshot_thread.run(discard).await
    }

    /// Aborts a snapshot in progress. No other starts while the guard is held.
    pub(super) async fn abort_snapshot(&self) -> OwnedMutexGuard<Staged> {
        self.shared.is_superseded.store(true, Ordering::SeqCst);
        self.shared.superseded.notify_waiters();
        let alone = self.snapshot_lock.clone().lock_owned().await;
        self.shared.is_superseded.store(false, Ordering::SeqCst);
        alone
    }

    /// Takes a snapshot of the state before the first entry. It is never published.
    pub(crate) async fn take_empty_snapshot(&self) -> io::Result<SnapshotHandle> {
        let shared = self.shared.clone();
        let written = self
            .snapshot_thread
            .run(move || shared.write(&Frozen::default(), Tiers::default(), None));
        written.await
    }
}

impl Shared {
    pub(super) fn is_superseded(&self) -> bool {
        self.is_superseded.load(Ordering::SeqCst)
    }

    /// A spill is dropped with the second snapshot after it, which an idle store never takes.
    fn take_idle_spill(&self) -> Option<Cold> {
        let mut data = self.data_mut();
        let base = data
            .payloads
            .base()
            .filter(|base| Some(base.position()) == data.applied.map(Position::of))?;
        data.payloads.rebase(base)
    }

    fn freeze(&self) -> Option<(LogId, Frozen, Tiers)> {
        let data = self.data();
        let applied = data.applied?;
        let frozen = Frozen::of(&data.state, applied, &data.membership);
        Some((applied, frozen, data.payloads.clone()))
    }

    fn write(
        &self,
        frozen: &Frozen,
        payloads: Tiers,
        cleanup: Option<Cleanup>,
    ) -> io::Result<SnapshotHandle> {
        let mut source = Source {
            payloads,
            shared: self,
            failed: false,
        };
        let written = self.snapshots.write_for(frozen, &mut source, cleanup);
        if let (Err(error), true) = (&written, source.failed) {
            // No later snapshot could succeed. The next start finds out what is damaged.
            (self.fatal)("reading payloads for a snapshot", error);
        }
        written
    }
}

/// Distinguishes payloads that are beyond repair, which exit the process, from other failures, which only delay the
/// snapshot.
struct Source<'a> {
    payloads: Tiers,
    shared: &'a Shared,
    failed: bool,
}

impl PayloadSource for Source<'_> {
    fn base(&self) -> Option<SnapshotHandle> {
        self.payloads.base()
    }

    fn spilled_files(&self) -> Vec<NewFile> {
        self.payloads.spilled_files()
    }

    fn spilled_offset(&self, seq: u64) -> io::Result<Option<u64>> {
        self.payloads.spilled_offset(seq)
    }

    fn check_wanted(&self) -> io::Result<()> {
        if self.shared.is_closing.load(Ordering::Relaxed) {
            return Err(io::Error::other("the store is shutting down"));
        }
        match self.shared.is_superseded() {
            true => Err(io::Error::other("a newer snapshot is being installed")),
            false => Ok(()),
        }
    }

    fn payload(&mut self, wanted: &PayloadFacts) -> io::Result<Bytes> {
        let found = self.payloads.payload(wanted);
        self.failed |= found.is_err() && !self.payloads.cold.can_repair(wanted.seq);
        found
    }
}
