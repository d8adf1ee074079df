//! Monitors disk usage. When a member reports a nearly full disk, the leader rejects creates, while settles continue
//! and free space. A filling log only throttles creates, unless no snapshot can truncate it.

use std::sync::Arc;
use std::time::Duration;

use member::Member;
use storage::log_store::LogStore;
use storage::shared_state::SharedState;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub async fn run(member: Arc<Member>, log: LogStore, store: Arc<SharedState>) {
    let mut interval = tokio::time::interval(POLL_INTERVAL);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        interval.tick().await;
        match log.disk() {
            Ok(disk) => {
                let has_space = store.read(|state| disk.has_space_for(state));
                let is_stuck = disk.is_high() && log.budget().is_stuck();
                member.health.note_disk(disk, is_stuck || !has_space);
            }
            Err(error) => tracing::warn!(%error, "cannot read free disk space"),
        }
    }
}
