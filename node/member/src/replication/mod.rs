//! A leader's view of its followers. It reports their lag, and throttles creates for one that cannot catch up otherwise.

mod commits;
mod follower;
#[cfg(test)]
mod tests;
mod throttle;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use taskstore_proto::v1;
use tokio::time::{Instant, timeout};

use self::commits::Commits;
use self::follower::{Follower, Observed};
use self::throttle::Phase;
use raft::consensus::{Consensus, RaftMetrics, Role};
use raft::transport::peers::Peers;
use service::Service;
use service::metrics::PeerProgress;
use storage::log_store::LogStore;
use storage::types::MemberId;

/// After this much silence a follower is reported as unreachable, and a leader is no longer reported.
pub const SILENT_FOR: Duration = Duration::from_millis(1_500);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
const COMMIT_STALLED_AFTER: Duration = Duration::from_secs(30);

pub struct Replication {
    peers: Arc<Peers>,
    term: Mutex<Term>,
}

/// What this member has observed since it was elected.
#[derive(Default)]
struct Term {
    commits: Commits,
    /// How long entries have waited since the last commit. It counts samples, so a pause of the process adds nothing.
    waited: Duration,
    followers: BTreeMap<MemberId, Follower>,
    /// The time of the last sample, and the bytes of all creates until then.
    sampled: Option<(Instant, u64)>,
    /// The last round and state that were logged.
    logged: BTreeMap<MemberId, (u32, v1::CatchUpState)>,
}

impl Replication {
    /// Samples the followers while this member leads, until Raft shuts down.
    pub fn start(
        consensus: Consensus,
        peers: Arc<Peers>,
        log: LogStore,
        service: Arc<Service>,
    ) -> Arc<Replication> {
        let replication = Arc::new(Replication {
            peers,
            term: Mutex::default(),
        });
        let (sampler, mut role) = (replication.clone(), consensus.watch_role());
        tokio::spawn(async move {
            while role.wait_for(Role::is_leader).await.is_ok() {
                let limit = sampler.sample(&consensus.metrics(), &log, &service);
                log.budget().set_catch_up_limit(limit);
                let Ok(changed) = timeout(SAMPLE_INTERVAL, role.changed()).await else {
                    continue;
                };
                *sampler.term() = Term::default();
                log.budget().set_catch_up_limit(None);
                if changed.is_err() {
                    return;
                }
            }
        });
        replication
    }

    /// Returns each peer's status, and the progress of those that are catching up.
    pub fn statuses(&self, metrics: &RaftMetrics) -> (Vec<v1::PeerStatus>, Vec<v1::CatchUp>) {
        let (term, heard, now) = (self.term(), self.peers.heard(SILENT_FOR), Instant::now());
        let last = metrics.last_log_index.unwrap_or(0);
        let mut catching_up = Vec::new();
        let status = |(id, seen): (MemberId, Observed)| {
            let report = heard.get(&id).map(|heard| &heard.report);
            let is_caught_up = seen.is_caught_up(&term.commits, now);
            let health = match (report, is_caught_up) {
                (None, _) => v1::PeerHealth::Unreachable,
                (Some(_), false) => v1::PeerHealth::Lagging,
                (Some(_), true) => v1::PeerHealth::CaughtUp,
            };
            let catch_up = term.catch_up(id, &seen, now).filter(|_| !is_caught_up);
            // The operator tells brief lag by its 0.
            let lag_entries = match catch_up {
                Some(_) => last.saturating_sub(seen.matched).next_power_of_two(),
                None => 0,
            };
            catching_up.extend(report.and(catch_up));
            v1::PeerStatus {
                member_id: id.0,
                health: health.into(),
                lag_entries,
                ready: report.is_some_and(|it| it.ready),
                feature_level_max: report.map_or(0, |it| it.feature_level_max.0),
            }
        };
        (self.observe(metrics).map(status).collect(), catching_up)
    }

    /// The ready followers that would be caught up if a recent stall of their disks did not count.
    pub fn without_lag(&self, metrics: &RaftMetrics) -> BTreeSet<MemberId> {
        let (term, heard, now) = (self.term(), self.peers.heard(SILENT_FOR), Instant::now());
        self.observe(metrics)
            .filter(|(id, _)| heard.get(id).is_some_and(|it| it.report.ready))
            .filter(|(_, seen)| seen.has_no_lag(&term.commits, now))
            .map(|(id, _)| id)
            .collect()
    }

    /// Whether this member leads, and has committed nothing for long although entries wait.
    pub fn is_commit_stalled(&self) -> bool {
        self.term().waited >= COMMIT_STALLED_AFTER
    }

    pub fn progress(&self, metrics: &RaftMetrics) -> Vec<PeerProgress> {
        let (term, now) = (self.term(), Instant::now());
        let progress = |(id, seen): (MemberId, Observed)| PeerProgress {
            id,
            lag: seen.lag(&term.commits, now),
            sent_bytes: seen.transfers.sent_bytes,
            catch_up: term.catch_up(id, &seen, now),
        };
        self.observe(metrics).map(progress).collect()
    }

    /// Returns the rate limit for creates.
    fn sample(&self, metrics: &RaftMetrics, log: &LogStore, service: &Service) -> Option<u64> {
        let (term, now) = (&mut *self.term(), Instant::now());
        // Once a hung log's buffer is full, entries wait in front of it.
        let is_waiting = log.last() > metrics.local_committed || !service.proposer().is_idle();
        let committed = metrics.local_committed.map_or(0, |it| it.index);
        term.record_commit(committed, is_waiting, now);
        let created = log.budget().admitted_bytes();
        let (at, created_before) = term
            .sampled
            .replace((now, created))
            .unwrap_or((now, created));
        let step = Phase {
            took: now - at,
            created_bytes: created - created_before,
        };
        let (mut known, mut limits) = (std::mem::take(&mut term.followers), Vec::new());
        for (id, seen) in self.observe(metrics) {
            let mut follower = known.remove(&id).unwrap_or_default();
            follower.sample(&seen, &term.commits, step, now);
            let headroom = seen
                .transfers
                .attempt
                .map(|it| headroom_bytes(log, it.index));
            limits.extend(follower.rate_limit(&seen, log.budget().usable_bytes(), headroom, now));
            term.followers.insert(id, follower);
            term.log_change(id, term.catch_up(id, &seen, now));
        }
        limits.into_iter().min()
    }

    fn observe(&self, metrics: &RaftMetrics) -> impl Iterator<Item = (MemberId, Observed)> {
        let (heard, heartbeat) = (
            self.peers.heard(Duration::MAX),
            self.peers.options().heartbeat,
        );
        let members = metrics.replication.iter().flatten();
        members
            .filter(|(id, _)| **id != metrics.id)
            .map(move |(&id, matched)| {
                let seen = Observed {
                    matched: matched.map_or(0, |it| it.index),
                    // A follower responds to a heartbeat before it applies what that commits.
                    applied: heard.get(&id).and_then(|it| {
                        Some((it.progress.applied_index, it.at.checked_sub(heartbeat)?))
                    }),
                    is_stalled: heard.get(&id).is_some_and(|it| it.disk().is_stalled()),
                    transfers: self.peers.lagging().transfers(id),
                };
                (id, seen)
            })
    }

    fn term(&self) -> MutexGuard<'_, Term> {
        self.term.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Term {
    fn record_commit(&mut self, index: u64, is_waiting: bool, now: Instant) {
        self.waited = match is_waiting && index <= self.commits.last() {
            true => self.waited + SAMPLE_INTERVAL,
            false => Duration::ZERO,
        };
        self.commits.record(index, now);
    }

    fn catch_up(&self, id: MemberId, seen: &Observed, now: Instant) -> Option<v1::CatchUp> {
        let follower = self.followers.get(&id)?;
        follower.catch_up(id, seen, &self.commits, now)
    }

    fn log_change(&mut self, id: MemberId, catch_up: Option<v1::CatchUp>) {
        let Some(it) = catch_up else {
            if self.logged.remove(&id).is_some() {
                tracing::info!(peer = id.0, "the peer has caught up");
            }
            return;
        };
        let (round, state) = (it.round, it.state());
        if self.logged.insert(id, (round, state)) != Some((round, state)) {
            tracing::info!(
                peer = id.0,
                ?state,
                round,
                lag_ms = it.lag_ms,
                problem = it.problem,
                "the peer is behind"
            );
        }
    }
}

/// How much the log may grow while its newest half, which is never purged, has all entries after `index`.
fn headroom_bytes(log: &LogStore, index: u64) -> u64 {
    let half = log.budget().usable_bytes() / 2;
    match log.index_within(half) <= index + 1 {
        true => half.saturating_sub(log.bytes_from(index + 1)),
        false => 0,
    }
}
