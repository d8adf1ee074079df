//! A fenced member neither serves clients nor leads, but still votes and replicates. The fence is persisted, so it
//! survives a restart.

use std::sync::Arc;
use std::time::Duration;

use member::Member;
use member::running::Running;
use raft::consensus::Role;

pub const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Keeps this member from leading while it is fenced. Runs until it is aborted.
pub async fn run(member: Arc<Member>, running: Arc<Running>) {
    let mut fenced = member.health.watch_fenced();
    let mut role = running.consensus.watch_role();
    let mut has_warned = false;
    loop {
        let is_fenced = *fenced.borrow_and_update();
        running.consensus.liveness().set_eligible(!is_fenced);
        let leads = matches!(*role.borrow_and_update(), Role::Leads { .. });
        if is_fenced && leads {
            match running.transfer_leadership(None, TRANSFER_TIMEOUT).await {
                Ok(successor) => {
                    has_warned = false;
                    tracing::info!(successor = successor.0, "fenced; transferred leadership");
                }
                Err(error) => {
                    if !std::mem::replace(&mut has_warned, true) {
                        tracing::warn!(%error, "fenced, but leadership transfer failed; retrying");
                    }
                    tokio::time::sleep(RETRY_DELAY).await;
                    continue;
                }
            }
        }
        let changed = tokio::select! {
            changed = fenced.changed() => changed,
            changed = role.changed() => changed,
        };
        if changed.is_err() {
            return;
        }
    }
}
