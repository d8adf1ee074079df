//! Keeps the disk's health up to date while Raft is not running, and while the disk is idle.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use member::Member;
use storage::background::blocking;
use storage::identity::StoreDir;
use storage::watchdog::{TICK, Watchdog};

const PROBE_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Covers formats, startup and restores. Raft then ticks the watchdog itself, because elections depend on it.
pub async fn tick_until_raft_runs(member: Arc<Member>) {
    while member.running().is_none() {
        member.watchdog.tick(Instant::now());
        sleep(TICK).await;
    }
}

/// Runs until it is aborted.
pub async fn probe_while_idle(watchdog: Arc<Watchdog>, store_dir: StoreDir) {
    let mut is_failing = false;
    loop {
        sleep(PROBE_POLL_INTERVAL).await;
        if !watchdog.is_probe_due() {
            continue;
        }
        let store_dir = store_dir.clone();
        let probed = blocking(move || store_dir.probe()).await;
        if let (false, Err(error)) = (is_failing, &probed) {
            tracing::warn!(%error, "cannot probe the disk");
        }
        is_failing = probed.is_err();
    }
}
