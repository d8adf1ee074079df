//! Grows the log with the state, so that checkpoints of a large store stay rare. The inputs are replicated, so members
//! grow together, unless one is short of disk space.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use limits::{grown_log_bytes, storage_budget_bytes};
use member::running::Running;
use state::State;
use state::model::{Level, Resource};
use storage::files::volume_bytes;
use storage::log_store::LogDisk;
use tokio::time::sleep;

use super::disk_usage::SPARE_PART_RECOVERED;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Otherwise a step that crashes one member could keep crashing all of them.
const RETRY_AFTER: Duration = Duration::from_secs(3_600);

pub async fn run(running: Arc<Running>) {
    if !matches!(running.log.abandon_growth().await, Ok(false)) {
        tracing::warn!(retry_after = ?RETRY_AFTER, "the log's growth was interrupted; will retry");
        sleep(RETRY_AFTER).await;
    }
    loop {
        if let Err(error) = grow_if_due(&running).await {
            tracing::warn!(%error, retry_after = ?RETRY_AFTER, "cannot grow the log; will retry");
            sleep(RETRY_AFTER).await;
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn grow_if_due(running: &Running) -> io::Result<()> {
    let Running { log, store_dir, .. } = running;
    // The stamp's level is what keeps out a build that cannot read a grown log.
    if store_dir.stamp().feature_level < Level::FIRST_SERVED {
        return Ok(());
    }
    let (disk, volume_bytes) = (log.disk()?, volume_bytes(store_dir.path())?);
    let Some(bytes) = running.state.read(|it| next_size(it, disk, volume_bytes)) else {
        return Ok(());
    };
    log.grow(store_dir, bytes).await?;
    tracing::info!(
        from_bytes = disk.budget_bytes,
        to_bytes = bytes,
        "the log has grown"
    );
    Ok(())
}

fn next_size(state: &State, disk: LogDisk, volume_bytes: u64) -> Option<u64> {
    let own_budget = storage_budget_bytes(volume_bytes, disk.budget_bytes);
    let budget = state
        .capacity_status()?
        .storage?
        .budget_bytes
        .min(own_budget);
    let memory_bytes = state.total_bytes(Resource::Memory);
    let bytes = grown_log_bytes(disk.budget_bytes, memory_bytes, budget)?;
    let when_full = LogDisk {
        used_bytes: bytes,
        ..disk
    };
    let reserved = bytes - disk.budget_bytes;
    let needed =
        reserved + when_full.free_bytes_needed(state) + volume_bytes / SPARE_PART_RECOVERED;
    (needed <= disk.filesystem_free_bytes).then_some(bytes)
}
