//! Replaces a dead leader at once. If a leader's connections have closed and a new one is refused, its
//! process is gone. A voter that sees this ends the lease that it had granted and asks for a pre-vote,
//! instead of waiting for the lease and an election time-out to pass.
//!
//! The other voters grant the pre-vote and the vote only once their own lease has ended, too, and a leader
//! that a quorum still answers refuses both. So a quorum must have seen the leader die. After a mistake, this
//! one voter has no lease until the next term, so it could help to elect another leader a little earlier.
//! Reads are safe in any case: a quorum confirms them, and they trust no lease.

use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::TransferLeaderRequest;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;

use super::consensus::{Raft, RaftMetrics};
use super::transport::peers::PeerEvent;

/// Voters ask one after the other with this pause between them, so that they do not split the vote.
const RANK_PAUSE: Duration = Duration::from_millis(50);
/// A voter that has not seen the death yet refuses, so each one is asked several times.
const ROUNDS: u32 = 3;
const ROUND_PAUSE: Duration = Duration::from_millis(150);

/// Watches for dead leaders until the events end.
pub async fn watch(raft: Raft, mut events: Receiver<PeerEvent>, fenced: watch::Receiver<bool>) {
    loop {
        match events.recv().await {
            Ok(PeerEvent::PeerDown(dead)) if !*fenced.borrow() => succeed(&raft, dead).await,
            Ok(_) | Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => return,
        }
    }
}

/// Tries a few times to be elected in place of `dead`. Returns after the last try, whether or not it
/// succeeded.
pub async fn succeed(raft: &Raft, dead: u64) {
    let seen = raft.metrics().borrow_watched().clone();
    let Some(rank) = rank(&seen, dead) else {
        return;
    };
    // A transfer request that names the dead leader as its target only ends the lease of its vote.
    let end_of_lease = TransferLeaderRequest::new(seen.vote, dead, None);
    if raft.handle_transfer_leader(end_of_lease).await.is_err() {
        return;
    }
    tracing::info!(leader = dead, "the leader is down: its lease is over");
    tokio::time::sleep(RANK_PAUSE * rank).await;
    for _ in 0..ROUNDS {
        let followed = raft.metrics().borrow_watched().vote != seen.vote;
        if followed || raft.trigger().elect(true).await.is_err() {
            return;
        }
        tokio::time::sleep(ROUND_PAUSE).await;
    }
}

/// Returns this member's rank among the voters that `dead` leaves behind. Returns `None` if `dead` did not
/// lead, or if this member has no vote.
fn rank(metrics: &RaftMetrics, dead: u64) -> Option<u32> {
    if metrics.current_leader != Some(dead) || metrics.id == dead {
        return None;
    }
    let voters = metrics.membership_config.membership().voter_ids();
    let rank = voters
        .filter(|voter| *voter != dead)
        .position(|voter| voter == metrics.id)?;
    u32::try_from(rank).ok()
}
