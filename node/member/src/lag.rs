//! Measures the lag of followers in time. A number of entries says little, because one entry can have megabytes.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use raft::consensus::{Consensus, Role};
use storage::types::MemberId;

/// A follower is caught up if it has flushed what was committed this long ago.
const LAG_MAX: Duration = Duration::from_secs(1);
/// A follower that lags for less time than this needs nobody's attention.
const BRIEF_FOR: Duration = Duration::from_secs(10);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lag {
    CaughtUp,
    Brief,
    Sustained,
}

/// What a leader has observed in its term.
#[derive(Debug, Default)]
pub struct Lags {
    /// Commit indexes, oldest first. Only the first is older than `LAG_MAX`.
    commits: VecDeque<(Instant, u64)>,
    behind_since: BTreeMap<MemberId, Instant>,
}

impl Lags {
    /// Samples the log's progress while this member leads, until Raft shuts down.
    pub fn watch(consensus: Consensus) -> watch::Receiver<Lags> {
        let (sender, lags) = watch::channel(Lags::default());
        let mut role = consensus.watch_role();
        tokio::spawn(async move {
            while role.wait_for(Role::is_leader).await.is_ok() {
                let metrics = consensus.metrics();
                let committed = metrics.local_committed.map_or(0, |it| it.index);
                let members = metrics.replication.into_iter().flatten();
                let matched = members.map(|(id, last)| (id, last.map_or(0, |it| it.index)));
                sender.send_modify(|lags| lags.sample(committed, matched, Instant::now()));
                match tokio::time::timeout(SAMPLE_INTERVAL, role.changed()).await {
                    Ok(Ok(())) => drop(sender.send_replace(Lags::default())),
                    Ok(Err(_)) => return,
                    Err(_) => {}
                }
            }
        });
        lags
    }

    /// `matched` is the last index that the member has flushed.
    pub fn of(&self, member: MemberId, matched: u64, now: Instant) -> Lag {
        match self.behind_since.get(&member) {
            _ if self.is_caught_up(matched) => Lag::CaughtUp,
            Some(since) if now >= *since + BRIEF_FOR => Lag::Sustained,
            _ => Lag::Brief,
        }
    }

    fn sample(
        &mut self,
        committed: u64,
        matched: impl Iterator<Item = (MemberId, u64)>,
        now: Instant,
    ) {
        self.commits.push_back((now, committed));
        while self
            .commits
            .get(1)
            .is_some_and(|(at, _)| now >= *at + LAG_MAX)
        {
            self.commits.pop_front();
        }
        let behind = matched.filter(|(_, matched)| !self.is_caught_up(*matched));
        let since = |member| self.behind_since.get(&member).copied().unwrap_or(now);
        self.behind_since = behind.map(|(member, _)| (member, since(member))).collect();
    }

    fn is_caught_up(&self, matched: u64) -> bool {
        self.commits
            .front()
            .is_some_and(|(_, committed)| matched >= *committed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the lag after these seconds. `indexes` gives the committed and the matched index at each millisecond.
    fn after(seconds: u64, indexes: fn(u64) -> (u64, u64)) -> Lag {
        let (mut lags, start, member) = (Lags::default(), Instant::now(), MemberId(1));
        let samples = (0..=seconds * 1_000).step_by(250).map(|ms| {
            let ((committed, matched), now) = (indexes(ms), start + Duration::from_millis(ms));
            lags.sample(committed, [(member, matched)].into_iter(), now);
            lags.of(member, matched, now)
        });
        Vec::from_iter(samples).pop().unwrap()
    }

    #[test]
    fn thousands_of_recent_entries_are_no_lag() {
        assert_eq!(after(60, |ms| (10 * ms + 9_000, 10 * ms)), Lag::CaughtUp);
        assert_eq!(after(60, |ms| (10 * ms + 11_000, 10 * ms)), Lag::Sustained);
    }

    #[test]
    fn one_old_entry_is_lag() {
        assert_eq!(after(0, |_| (5, 4)), Lag::Brief);
        assert_eq!(after(9, |_| (5, 4)), Lag::Brief);
        assert_eq!(after(10, |_| (5, 4)), Lag::Sustained);
        assert_eq!(after(10, |_| (5, 5)), Lag::CaughtUp);
    }

    #[test]
    fn lag_is_brief_again_after_catching_up() {
        assert_eq!(after(25, |ms| (ms, ms - ms % 20_000)), Lag::Brief);
    }
}
