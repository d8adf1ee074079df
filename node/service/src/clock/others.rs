//! Asks the other voters what time it is: when a member starts, and while its system clock is ahead. One wrong clock
//! must not move the time of the store, and a right one must not be ignored for long.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::{Clock, STEP_MAX, since_1970};
use crate::request::{Error, Request, Response};
use raft::transport::peers::Peers;

/// Pause between two looks at whether there is something to ask.
const PAUSE: Duration = Duration::from_secs(2);
/// How long a voter may take to answer.
const PATIENCE: Duration = Duration::from_secs(1);

/// Runs until the engine ends.
pub(super) async fn run(clock: Clock, peers: Arc<Peers>) {
    let mut role = clock.consensus.watch_role();
    let mut has_begun = false;
    loop {
        if !has_begun || clock.lock().is_in_doubt() {
            let clocks = ask(&clock, &peers).await;
            if let Some(agreed) = agreed(&clocks) {
                let system = since_1970(SystemTime::now());
                clock.lock().agree(agreed, system);
                has_begun = true;
            }
        }
        tokio::select! {
            () = sleep(PAUSE) => {}
            changed = role.changed() => if changed.is_err() { return },
        }
    }
}

/// Returns the system clock of each voter, or `None` for one that does not say it.
async fn ask(clock: &Clock, peers: &Peers) -> Vec<Option<Duration>> {
    let metrics = clock.consensus.metrics();
    let membership = raft::view::effective(&metrics);
    let request = postcard::to_stdvec(&Request::TellTime);
    let request = Bytes::from(request.expect("a request of plain values always encodes"));
    let until = Instant::now() + PATIENCE;
    let voters = membership.voters.iter().map(async |id| {
        if *id == metrics.id {
            return Some(since_1970(SystemTime::now()));
        }
        let name = clock.consensus.name_of(*id)?;
        let answer = peers.forward(*id, &name, request.clone(), until);
        match postcard::from_bytes::<Result<Response, Error>>(&answer.await.ok()?) {
            Ok(Ok(Response::Time { unix_ms })) => Some(Duration::from_millis(unix_ms)),
            // A member of an earlier version does not understand the request.
            _ => None,
        }
    });
    join_all(voters).await
}

/// Returns the time on which more than half of all clocks agree, to a minute.
fn agreed(clocks: &[Option<Duration>]) -> Option<Duration> {
    let is_agreed = |time: &Duration| {
        let known = clocks.iter().flatten();
        let alike = known.filter(|other| time.abs_diff(**other) <= STEP_MAX);
        2 * alike.count() > clocks.len()
    };
    clocks.iter().flatten().copied().find(is_agreed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{Cluster, Serving};

    #[test]
    fn most_of_all_clocks_decide_and_silent_ones_count() {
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
    async fn voters_tell_each_other_the_time() {
        let cluster = Cluster::start(3).await;
        let member = cluster.member(cluster.serving_leader().await);
        let all = loop {
            // A busy machine may need longer than the patience of one question.
            let clocks = ask(&member.above.clock, &member.peers).await;
            if let Some(all) = clocks.into_iter().collect::<Option<Vec<_>>>() {
                break all;
            }
        };
        let now = since_1970(SystemTime::now());
        let is_right = |clock: &Duration| clock.abs_diff(now) < STEP_MAX;
        assert!(all.len() == 3 && all.iter().all(is_right), "{all:?}");
    }
}
