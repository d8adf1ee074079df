//! Monitors disk usage. When a member reports a nearly full disk, the leader rejects creates, while settles continue
//! and free space. A filling log only throttles creates, unless no snapshot can truncate it.

use std::sync::Arc;
use std::time::Duration;

use member::Member;
use storage::files::volume_bytes;
use storage::log_store::LogStore;
use storage::shared_state::SharedState;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A disk is low once less than this part of it is free above the high-water mark.
const SPARE_PART_LOW: u64 = 8;
/// The mark moves with the log, so a low disk needs more room before it counts as fine again.
pub(super) const SPARE_PART_RECOVERED: u64 = 6;

pub async fn run(member: Arc<Member>, log: LogStore, store: Arc<SharedState>) {
    let mut interval = tokio::time::interval(POLL_INTERVAL);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut is_low = false;
    loop {
        interval.tick().await;
        match log.disk() {
            Ok(disk) => {
                let needed_bytes = store.read(|state| disk.free_bytes_needed(state));
                let spare_bytes = disk.filesystem_free_bytes.checked_sub(needed_bytes);
                let is_stuck = disk.is_high() && log.budget().is_stuck();
                member
                    .health
                    .note_disk(disk, is_stuck || spare_bytes.is_none());
                let size_bytes = volume_bytes(&member.config.data_dir).unwrap_or(0);
                let part = if is_low {
                    SPARE_PART_RECOVERED
                } else {
                    SPARE_PART_LOW
                };
                is_low = spare_bytes.unwrap_or(0) < size_bytes / part;
                member
                    .health
                    .set_low_disk_bytes(if is_low { size_bytes } else { 0 });
            }
            Err(error) => tracing::warn!(%error, "cannot read free disk space"),
        }
    }
}
