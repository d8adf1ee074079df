//! The first part of a shutdown: the member transfers leadership, and serves as a follower while it is needed.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::background::fence;
use crate::fatal::fatal;
use member::config::Config;
use member::running::Running;
use raft::consensus::Role;
use service::request::{MemberView, Origin};
use storage::types::MemberId;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub async fn run(config: &Config, running: &Running, immediate: &CancellationToken) {
    let mut unneeded = std::pin::pin!(until_unneeded(config, running));
    running.consensus.liveness().set_eligible(false);
    let mut role = running.consensus.watch_role();
    loop {
        transfer_leadership(running).await;
        // The transfer failed, so nobody is serving clients. Restart as soon as possible.
        if running.leads() {
            break;
        }
        tokio::select! {
            () = &mut unneeded => break,
            () = immediate.cancelled() => break,
            reason = running.consensus.ended() => fatal("Raft stopped", reason),
            // A peer that does not know about the shutdown yet may transfer leadership back.
            Ok(_) = role.wait_for(|role| matches!(role, Role::Leads { .. })) => {}
        }
    }
}

/// Waits for the shutdown delay, and then for the members that need this one.
///
/// A sidecar is stopped once its own app has exited. When all pods are deleted at once, the members of idle apps would
/// otherwise take the quorum from an app that still has tasks to settle.
fn until_unneeded(config: &Config, running: &Running) -> impl Future<Output = ()> {
    let delay_ends = Instant::now() + Duration::from_millis(config.shutdown_delay_ms);
    let wait_ends = delay_ends + Duration::from_millis(config.quorum_wait_ms);
    let others_stop = async move {
        let is_needed = async || {
            is_needed(
                &running
                    .service
                    .list_members(Origin::Client, wait_ends)
                    .await,
            )
        };
        if is_needed().await {
            tracing::info!("other members need this one for a quorum; waiting for them to stop");
            while is_needed().await {
                sleep(POLL_INTERVAL).await;
            }
        }
    };
    async move {
        tokio::time::sleep_until(delay_ends).await;
        if wait_ends > delay_ends {
            let _ = timeout_at(wait_ends, others_stop).await;
        }
    }
}

/// Whether some voters want to go on, and have a quorum only together with those that are stopping.
fn is_needed(members: &[MemberView]) -> bool {
    let voters = members.iter().filter(|member| member.is_voter);
    let quorum = voters.clone().count() / 2 + 1;
    let running = voters.filter_map(|voter| voter.status.as_ref());
    let staying = running.clone().filter(|status| status.ready);
    running.count() >= quorum && (1..quorum).contains(&staying.count())
}

/// A transfer spares clients the wait for an election.
async fn transfer_leadership(running: &Running) {
    if !running.leads() {
        return;
    }
    let started_at = Instant::now();
    let transferred = running
        .transfer_leadership(None, fence::TRANSFER_TIMEOUT)
        .await;
    let elapsed_ms = started_at.elapsed().as_millis() as u64;
    match transferred {
        Ok(MemberId(successor)) => tracing::info!(successor, elapsed_ms, "transferred leadership"),
        Err(error) => tracing::warn!(%error, elapsed_ms, "leadership transfer failed"),
    }
}
