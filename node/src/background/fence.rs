//! A fenced member answers no clients and does not lead. It stays a voter and replicates. The fence is
//! stamped on its disk, so a restart does not lift it.

use std::sync::Arc;
use std::time::Duration;

use member::Member;
use member::running::Running;
use raft::consensus::Role;

/// How long a leader that is fenced or told to stop waits for another member to take over.
pub const HAND_OVER_PATIENCE: Duration = Duration::from_secs(3);
const TRY_AGAIN: Duration = Duration::from_millis(500);

/// Keeps this member from leading while it is fenced. Runs until it is aborted.
pub async fn run(member: Arc<Member>, running: Arc<Running>) {
    let mut fenced = member.watch_fenced();
    let mut role = running.consensus.watch_role();
    let mut is_told = false;
    loop {
        let is_fenced = *fenced.borrow_and_update();
        running.consensus.stand_for_election(!is_fenced);
        let leads = matches!(*role.borrow_and_update(), Role::Leads { .. });
        if is_fenced && leads {
            match running.hand_over(None, HAND_OVER_PATIENCE).await {
                Ok(successor) => {
                    is_told = false;
                    tracing::info!(successor, "fenced: leadership handed over");
                }
                Err(error) => {
                    if !std::mem::replace(&mut is_told, true) {
                        tracing::warn!(%error, "fenced, but no other member has taken over leadership yet; retrying");
                    }
                    tokio::time::sleep(TRY_AGAIN).await;
                    continue;
                }
            }
        }
        let told = tokio::select! {
            told = fenced.changed() => told,
            told = role.changed() => told,
        };
        if told.is_err() {
            return;
        }
    }
}
