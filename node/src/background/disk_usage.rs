//! Watches the disk. A member whose disk is nearly full reports that. The leader then refuses creates, while
//! settles go on and free space. A log that fills up only slows creates down, unless no snapshot can free it.

use std::sync::Arc;
use std::time::Duration;

use member::Member;
use storage::log_store::LogStore;
use storage::store::Store;

const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Runs until it is aborted.
pub async fn run(member: Arc<Member>, log: LogStore, store: Arc<Store>) {
    let mut look = tokio::time::interval(LOOK_EVERY);
    look.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        look.tick().await;
        match log.disk() {
            Ok(disk) => {
                let payload_bytes = store.read(|state| state.payload_bytes());
                let is_stuck = disk.is_high() && log.budget().is_stuck();
                member.note_disk(disk, is_stuck || !disk.has_space_for(payload_bytes));
            }
            Err(error) => tracing::warn!(%error, "the disk's free space is unknown"),
        }
    }
}
