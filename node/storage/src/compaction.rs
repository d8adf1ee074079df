//! Compacts a nearly full log before Raft starts. Raft's first entry might not fit, and Raft takes no snapshot before
//! that entry.

use std::io;
use std::sync::Arc;

use futures::TryStreamExt;
use openraft::storage::{RaftLogReader, RaftLogStorage};

use super::background::blocking;
use super::codec;
use super::log::disk::Disk;
use super::log_store::LogStore;
use super::machine::ENTRIES_PER_LOCK;
use super::shared_state::SharedState;
use super::shared_state::decode;

/// Purges the log up to the newest snapshot. If that is not enough, applies the committed entries, takes a new snapshot
/// and purges again. A failed snapshot is only logged, because Raft's first entries may still fit.
pub async fn compact_if_full<D: Disk>(
    log: &mut LogStore<D>,
    store: &Arc<SharedState>,
) -> io::Result<()> {
    let disk = log.disk()?;
    if !disk.is_high() {
        return Ok(());
    }
    tracing::warn!(
        used_bytes = disk.used_bytes,
        "the log is nearly full; compacting it before starting Raft"
    );
    // Startup verified only the snapshot that it loaded.
    let taken = store.clone();
    blocking(move || taken.snapshots().verify()).await?;
    purge(log, store).await?;
    if !log.disk()?.is_high() {
        return Ok(());
    }
    replay(log, store).await?;
    if let Err(error) = store.take_snapshot(|log_id| log.flushed(log_id)).await {
        tracing::warn!(%error, "cannot take a snapshot");
    }
    purge(log, store).await
}

async fn purge<D: Disk>(log: &mut LogStore<D>, store: &SharedState) -> io::Result<()> {
    let newest = store.snapshots().newest().map(|newest| newest.position());
    let up_to = newest.map(|newest| codec::log_id(newest.term, newest.index));
    match up_to {
        Some(up_to) if log.get_log_state().await?.last_purged_log_id < Some(up_to) => {
            log.purge(up_to).await
        }
        _ => Ok(()),
    }
}

async fn replay<D: Disk>(log: &mut LogStore<D>, store: &SharedState) -> io::Result<()> {
    let Some(committed) = log.read_committed().await? else {
        return Ok(());
    };
    let (applied, _) = store.applied_state();
    let first = applied.map_or(0, |applied| applied.index + 1);
    let entries = log.entries_stream(first..committed.index + 1).await;
    let mut pieces = std::pin::pin!(entries.try_chunks(ENTRIES_PER_LOCK));
    while let Some(piece) = pieces.try_next().await.map_err(|broken| broken.1)? {
        let steps = piece.into_iter().map(decode).collect::<io::Result<_>>()?;
        store.apply(steps)?;
        store.spill().await?;
    }
    Ok(())
}
