//! Compares the system clock with those of the other voters, at startup and after a forward jump. One wrong clock must
//! not move the store's time, and a correct one must not be ignored for long.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::{Clock, JUMP_MAX, since_epoch};
use crate::peer::query_member;
use crate::request::{Request, Response};
use raft::transport::peers::Peers;
use storage::types::MemberId;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs until Raft shuts down.
pub(super) async fn run(clock: Clock, peers: Arc<Peers>) {
    let mut role = clock.consensus.watch_role();
    let mut has_synced = false;
    loop {
        if !has_synced || clock.lock().needs_confirmation() {
            let clocks = query_voters(&clock, &peers).await;
            if let Some(agreed) = agreed(&clocks) {
                let system = since_epoch(host::wall_time());
                clock.lock().agree(agreed, system);
                has_synced = true;
            }
        }
        tokio::select! {
            () = sleep(POLL_INTERVAL) => {}
            changed = role.changed() => if changed.is_err() { return },
        }
    }
}

/// Returns each voter's system clock, or `None` if it does not respond.
async fn query_voters(clock: &Clock, peers: &Peers) -> Vec<Option<Duration>> {
    let metrics = clock.consensus.metrics();
    let membership = raft::view::effective(&metrics);
    let until = Instant::now() + REQUEST_TIMEOUT;
    let voters = membership.voters.iter().map(async |id| {
        let id = MemberId(*id);
        if id == metrics.id {
            return Some(since_epoch(host::wall_time()));
        }
        match query_member(&clock.consensus, peers, id, Request::GetTime, until).await? {
            Response::Time { unix_ms } => Some(Duration::from_millis(unix_ms)),
            _ => None,
        }
    });
    join_all(voters).await
}

/// Returns the time on which a quorum of the clocks agrees, to within a minute.
fn agreed(clocks: &[Option<Duration>]) -> Option<Duration> {
    let is_agreed = |time: &Duration| {
        let known = clocks.iter().flatten();
        let alike = known.filter(|other| time.abs_diff(**other) <= JUMP_MAX);
        2 * alike.count() > clocks.len()
    };
    clocks.iter().flatten().copied().find(is_agreed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{Cluster, Serving};

    #[test]
    fn a_quorum_of_all_clocks_must_agree() {
        let seconds = |clocks: &[Option<u64>]| {
            let clocks: Vec<_> = clocks
                .iter()
                .map(|one| one.map(Duration::from_secs))
                .collect();
            agreed(&clocks).map(|time| time.as_secs())
        };
        assert_eq!(seconds(&[Some(9_000)]), Some(9_000), "a store of one");
        assert_eq!(seconds(&[Some(9_000), Some(30), Some(1)]), Some(30));
        assert_eq!(seconds(&[Some(9_000), Some(9_030), Some(1)]), Some(9_000));
        assert_eq!(seconds(&[Some(9_000), None, None]), None);
        assert_eq!(seconds(&[Some(9_000), Some(1)]), None);
        assert_eq!(seconds(&[]), None);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn voters_exchange_their_clocks() {
        let cluster = Cluster::start(3).await;
        let member = cluster.member(cluster.serving_leader().await);
        let all = loop {
            // On a busy machine, a single query can time out.
            let clocks = query_voters(&member.application.leader.clock, &member.peers).await;
            if let Some(all) = clocks.into_iter().collect::<Option<Vec<_>>>() {
                break all;
            }
        };
        let now = since_epoch(host::wall_time());
        let is_correct = |clock: &Duration| clock.abs_diff(now) < JUMP_MAX;
        assert!(all.len() == 3 && all.iter().all(is_correct), "{all:?}");
    }
}
