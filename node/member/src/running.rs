//! Raft and the service, which run once the volume is accepted, and their status.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use taskstore_proto::v1;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::replication::Replication;
use backup::manifest::Creator;
use raft::consensus::{Consensus, NoSuccessor, Role};
use raft::transport::peers::Peers;
use raft::view::{self, log_term};
use service::metrics::Metrics;
use service::request::Error;
use service::snapshots::Snapshots;
use service::{Service, recent_stats};
use state::State;
use state::commands::{Command, Outcome, ReserveMembers};
use storage::identity::StoreDir;
use storage::log_store::LogStore;
use storage::shared_state::{SharedState, StateHash};
use storage::types::{LogId, MemberId};

/// Commit timeout for admin requests.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a leadership transfer waits for its target to catch up.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(1);
const SUCCESSOR_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Why an admin request failed, or why its outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AdminError {
    /// Nothing was started.
    #[error("{0}")]
    Rejected(String),
    #[error(transparent)]
    NotCommitted(#[from] Error),
    #[error("leadership transfer to member {0} timed out")]
    TransferTimeout(MemberId),
}

/// The parts of a member that run once its volume is accepted.
pub struct Running {
    pub consensus: Consensus,
    pub service: Arc<Service>,
    pub state: Arc<SharedState>,
    pub store_dir: StoreDir,
    pub log: LogStore,
    pub peers: Arc<Peers>,
    pub snapshots: Snapshots,
    /// The leader, while this member follows it and hears from it.
    pub heard_leader: watch::Receiver<Option<MemberId>>,
    pub replication: Arc<Replication>,
}

impl Running {
    /// Returns whether this member has ever written to its log: it has voted, or a leader has reached it.
    pub fn initialized(&self) -> bool {
        self.store_dir.stamp().is_initialized
    }

    pub fn leads(&self) -> bool {
        matches!(self.consensus.role(), Role::Leads { .. })
    }

    pub(super) fn require_leader(&self) -> Result<(), AdminError> {
        let not_leader = || AdminError::Rejected("this member is not the leader".into());
        self.leads().then_some(()).ok_or_else(not_leader)
    }

    pub(super) async fn propose(&self, command: Command) -> Result<Outcome, Error> {
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        self.service.propose(command, deadline).await
    }

    /// This member, as recorded in backup manifests.
    pub fn creator(&self) -> Creator {
        Creator {
            member_id: self.store_dir.stamp().identity.member_id,
            version: env!("CARGO_PKG_VERSION").into(),
        }
    }

    /// Reserves ids for new members, above every id in the configuration that this leader knows.
    pub async fn reserve_members(
        &self,
        operation_id: String,
        count: u32,
    ) -> Result<Vec<MemberId>, Error> {
        let metrics = self.consensus.metrics();
        let known = metrics.membership_config.nodes().map(|(id, _)| id.0);
        let command = Command::ReserveMembers(ReserveMembers {
            operation_id,
            count,
            above: known.max().unwrap_or(0),
        });
        match self.propose(command).await? {
            Outcome::Reserved(Ok(ids)) => Ok(ids.into_iter().map(MemberId).collect()),
            Outcome::Reserved(Err(rejection)) => Err(Error::Rejected(rejection)),
            other => Err(Error::OutcomeUnknown {
                reason: format!("unexpected outcome {other:?}"),
            }),
        }
    }

    /// Transfers leadership to `to`, or to the voter with the longest log, and waits until this member has stepped
    /// down. The target must be caught up and have the whole log, because the engine accepts no proposals during the
    /// transfer.
    pub async fn transfer_leadership(
        &self,
        to: Option<MemberId>,
        timeout: Duration,
    ) -> Result<MemberId, AdminError> {
        let candidates = || {
            // A fenced member is not ready, and would only transfer leadership again.
            let (mut peers, _) = self.replication.statuses(&self.consensus.metrics());
            peers.retain(|peer| to == Some(MemberId(peer.member_id)) || peer.ready);
            peers.retain(|peer| peer.health() == v1::PeerHealth::CaughtUp);
            peers.iter().map(|peer| MemberId(peer.member_id)).collect()
        };
        self.transfer_among(to, candidates, timeout).await
    }

    /// Like `transfer_leadership`, but to one of the `candidates`, which must have no lag.
    pub async fn transfer_among(
        &self,
        to: Option<MemberId>,
        candidates: impl Fn() -> BTreeSet<MemberId>,
        timeout: Duration,
    ) -> Result<MemberId, AdminError> {
        let deadline = Instant::now() + SUCCESSOR_TIMEOUT;
        let at_least = self.consensus.metrics().last_log_index.unwrap_or(0);
        let successor = loop {
            match self.consensus.successor(to, &candidates(), at_least) {
                Ok(successor) => break successor,
                Err(NoSuccessor::NotYet(_)) if Instant::now() < deadline => {
                    tokio::time::sleep(SUCCESSOR_POLL_INTERVAL).await;
                }
                Err(NoSuccessor::NotYet(reason) | NoSuccessor::Never(reason)) => {
                    return Err(AdminError::Rejected(reason));
                }
            }
        };
        match self.consensus.transfer_leadership(successor, timeout).await {
            true => Ok(successor),
            false => Err(AdminError::TransferTimeout(successor)),
        }
    }

    /// Returns the index of the last applied entry, and the store's clock in milliseconds.
    pub fn applied(&self) -> (u64, u64) {
        let applied = self.state.progress().borrow().applied;
        let wall_time_ms = self.state.read(|state| state.wall_time_ms());
        (applied.map_or(0, |applied| applied.index), wall_time_ms)
    }

    /// Called on each scrape.
    pub fn set_gauges(&self, metrics: &Metrics) {
        let gauges = &metrics.gauges;
        let raft = self.raft_status();
        gauges.term.set(raft.term);
        gauges.leader.set(raft.leader_id);
        gauges.leads.set(u64::from(raft.leads));
        gauges.last_log_index.set(raft.last_log_index);
        gauges.committed_index.set(raft.committed_index);
        gauges.applied_index.set(raft.applied_index);
        gauges.snapshot_index.set(raft.snapshot_index);
        gauges.feature_level.set(u64::from(raft.feature_level));
        metrics.set_peers(self.replication.progress(&self.consensus.metrics()));
        let waiting = self.service.proposer().waiting();
        gauges.proposals_waiting.set(waiting as u64);
        gauges.forwards.set(self.peers.forwards());
        let missed = self.peers.heartbeats_missed();
        metrics
            .heartbeats_missed
            .inner()
            .store(missed, Ordering::Relaxed);
        gauges.waiters.set(self.service.waiters());
        self.state.read(|state| {
            gauges.payload_bytes.set(state.unfinished_payload_bytes());
            gauges.legacy_steps.set(state.unfinished_legacy_steps());
            gauges.records.set(state.record_rows());
            gauges.record_bytes.set(state.record_bytes());
        });
        let (scan, mut queues) = recent_stats::scan_queues(&self.state);
        self.service.check_workers(&mut queues);
        gauges.queues.set(scan.queues());
        gauges
            .oldest_available
            .set(scan.oldest_available_ms / 1_000);
        metrics.set_queues(if raft.leads { queues } else { Vec::new() }, |it| {
            self.state
                .read(|state| state.queue_times(&it.namespace, &it.queue))
        });
        let names = [
            "scheduled",
            "available",
            "running",
            "retryable",
            "completed",
            "discarded",
            "cancelled",
        ];
        for (name, count) in names.into_iter().zip(scan.tasks) {
            metrics.set_tasks(name, count);
        }
    }

    /// Returns Raft's part of the status: log positions, the configuration and, on the leader, the other
    /// members.
    pub fn raft_status(&self) -> v1::RaftStatus {
        let metrics = self.consensus.metrics();
        let leads = self.leads();
        let of_state = |state: &State| (state.tables().clone(), state.feature_level());
        let (applied, (tables, feature_level)) = self.state.read_at(of_state);
        // The hash reads every queue, so it must not block apply.
        let state_hash = format!("{:032x}", tables.hash());
        let recent_hashes = self.state.recent_hashes().into_iter().map(hash_message);
        let recent_hashes = recent_hashes.collect();
        let last = self.log.last();
        let index = |log_id: &Option<LogId>| log_id.as_ref().map_or(0, |id| id.index());
        let heard = *self.heard_leader.borrow();
        let leader = metrics.current_leader.filter(|leader| {
            *leader == metrics.id && self.consensus.is_elected() || Some(*leader) == heard
        });
        let (peers, catching_up) = match leads {
            true => self.replication.statuses(&metrics),
            false => Default::default(),
        };
        v1::RaftStatus {
            term: metrics.current_term,
            leader_id: leader.map_or(0, |id| id.0),
            leads,
            membership: Some(view::effective(&metrics)),
            last_log_index: index(&last),
            last_log_term: last.as_ref().map_or(0, log_term),
            committed_index: index(&metrics.cluster_committed).max(index(&applied)),
            applied_index: index(&applied),
            snapshot_index: index(&metrics.snapshot),
            peers,
            catching_up,
            state_hash,
            recent_hashes,
            feature_level: feature_level.0,
        }
    }
}

fn hash_message(StateHash { index, hash }: StateHash) -> v1::StateHash {
    let hash = format!("{hash:032x}");
    v1::StateHash { index, hash }
}
