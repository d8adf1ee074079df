//! Fast failover. If the leader's connections close and a new one is refused, its process is gone. A voter that sees
//! this ends the leader's lease and requests a pre-vote, without waiting for the lease and an election timeout.
//!
//! Other voters grant the pre-vote and the vote only once their own lease has ended, and a leader that still has a
//! quorum rejects both, so a quorum must have seen the leader die. After a false alarm this voter has no lease until
//! the next term, and could help elect another leader slightly earlier. Reads stay safe either way, because they are
//! confirmed by a quorum and never rely on a lease.

use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::TransferLeaderRequest;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{sleep, timeout};

use super::consensus::{Raft, RaftMetrics};
use super::transport::peers::PeerEvent;
use storage::types::MemberId;

/// Voters campaign in turn, this far apart, to avoid a split vote.
const RANK_DELAY: Duration = Duration::from_millis(50);
/// A voter that has not yet noticed the failure rejects the request, and the vote may still split. So the request is
/// repeated, after this delay or up to twice as long.
const ROUND_DELAY: Duration = Duration::from_millis(150);

/// Watches for dead leaders until the events end.
pub async fn watch(raft: Raft, mut events: Receiver<PeerEvent>) {
    loop {
        match events.recv().await {
            Ok(PeerEvent::PeerDown(dead)) => replace_leader(&raft, dead).await,
            Ok(_) | Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => return,
        }
    }
}

/// Campaigns until `dead` has a successor, or until the engine's own election timeout takes over.
pub async fn replace_leader(raft: &Raft, dead: MemberId) {
    let seen = raft.metrics().borrow_watched().clone();
    let Some(rank) = rank(&seen, dead) else {
        return;
    };
    // A transfer request that names the dead leader as its target only ends the lease of its vote.
    let end_of_lease = TransferLeaderRequest::new(seen.vote, dead, None);
    if raft.handle_transfer_leader(end_of_lease).await.is_err() {
        return;
    }
    tracing::info!(leader = dead.0, "the leader is down; starting an election");
    let campaign = async {
        sleep(RANK_DELAY * rank).await;
        let mut before = seen.vote;
        // Unlike the metrics, this waits for a vote that is being synced.
        while let Ok(vote) = raft.with_raft_state(|state| *state.vote_ref()).await {
            if vote.committed && vote != seen.vote {
                return;
            }
            // An election that has begun since the last round gets time to end.
            if std::mem::replace(&mut before, vote) == vote
                && raft.runtime_config().is_elect_enabled()
            {
                let _ = raft.trigger().elect(true).await;
            }
            sleep(ROUND_DELAY.mul_f64(1.0 + fastrand::f64())).await;
        }
    };
    let _ = timeout(
        Duration::from_millis(raft.config().election_timeout_max),
        campaign,
    )
    .await;
}

/// This member's rank among the remaining voters. `None` if `dead` was not the leader or this member is not a voter.
fn rank(metrics: &RaftMetrics, dead: MemberId) -> Option<u32> {
    if metrics.current_leader != Some(dead) || metrics.id == dead {
        return None;
    }
    let voters = metrics.membership_config.membership().voter_ids();
    let rank = voters
        .filter(|voter| *voter != dead)
        .position(|voter| voter == metrics.id)?;
    u32::try_from(rank).ok()
}
