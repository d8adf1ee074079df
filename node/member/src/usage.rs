//! Keeps the bucket's record of how much data the store holds. A failure never stops a backup or log shipping.

use std::time::Duration;

use taskstore_proto::v1::DataUsage;

use crate::running::Running;
use crate::target::Target;
use backup::error::Error;
use backup::usage::UsageHistory;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

/// Records the usage for as long as the log is shipped.
pub(crate) async fn keep_recording(running: &Running, target: &Target) {
    let mut known = None;
    loop {
        known = record(running, target, known).await;
        tokio::time::sleep(SAMPLE_INTERVAL).await;
    }
}

/// Returns the record, if it is known. Passing it back in saves requests while the usage stays the same.
pub(crate) async fn record(
    running: &Running,
    target: &Target,
    known: Option<UsageHistory>,
) -> Option<UsageHistory> {
    let capacity = running.state.read(|state| state.capacity_status())?;
    let (index, _) = running.applied();
    let usage = DataUsage {
        memory_bytes: capacity.memory?.used_bytes,
        storage_bytes: capacity.storage?.used_bytes,
        history_bytes: capacity.history_bytes,
    };
    if known
        .clone()
        .is_some_and(|mut known| !known.add(index, usage))
    {
        return known;
    }
    let recorded = async {
        let archive = target.archive(&running.store_dir.stamp().identity).await?;
        // Another member may have written it meanwhile.
        let mut history = UsageHistory::read(&archive).await?;
        if history.add(index, usage) {
            history.write(&archive).await?;
        }
        Ok::<_, Error>(history)
    };
    // The backup or the shipper reports what is wrong with the bucket.
    let log = |error: &Error| tracing::debug!(%error, "cannot record the store's usage");
    recorded.await.inspect_err(log).ok()
}
