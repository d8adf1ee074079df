//! The service's interface to Raft: proposals, linearizable reads, leadership and membership changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::RaftError;
use taskstore_proto::v1;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::liveness::Liveness;
use super::membership::{self, Change, ChangeError, Guard};
pub use super::proposal::ProposeError;
use super::proposal::{Done, Proposal};
pub use super::role::{Role, ServerMetrics};
use super::transport::peers::Peers;
use super::{read, role, view};
use storage::log::budget::Budget;
use storage::log::disk::Disk;
use storage::log_store::LogStore;
pub use storage::machine::Raft;
use storage::types::{EntryBytes, LogId, MemberId, MemberName, TypeConfig};

/// All of the engine's metrics. They change several times per entry.
pub type RaftMetrics = openraft::RaftMetrics<TypeConfig>;

/// How long a founder waits for the configuration from another founder that was initialized first.
const INITIALIZE_TIMEOUT: Duration = Duration::from_secs(3);

/// How long the engine may take to register a new snapshot.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(1);

/// Why leadership cannot be transferred.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoSuccessor {
    /// A retry may succeed.
    NotYet(String),
    Never(String),
}

pub struct MetricsWatch(WatchReceiverOf<TypeConfig, RaftMetrics>);

impl MetricsWatch {
    /// Returns the current value and marks it as seen.
    pub fn current(&mut self) -> RaftMetrics {
        self.0.borrow_and_update().clone()
    }

    /// Waits for a change since the last `current`. Returns false once the engine has stopped.
    pub async fn changed(&mut self) -> bool {
        self.0.changed().await.is_ok()
    }
}

/// Like `MetricsWatch`.
pub struct ServerMetricsWatch(watch::Receiver<ServerMetrics>);

impl ServerMetricsWatch {
    pub fn current(&mut self) -> ServerMetrics {
        self.0.borrow_and_update().clone()
    }

    pub async fn changed(&mut self) -> bool {
        self.0.changed().await.is_ok()
    }
}

#[derive(Clone)]
pub struct Consensus {
    raft: Raft,
    role: watch::Receiver<Role>,
    server: watch::Receiver<ServerMetrics>,
    budget: Arc<Budget>,
    liveness: Arc<Liveness>,
}

impl Consensus {
    /// Wraps an engine that runs on this log, and tracks its role.
    pub fn new<D: Disk>(raft: Raft, log: &LogStore<D>, peers: &Arc<Peers>) -> Consensus {
        let (sender, role) = watch::channel(Role::Follows { leader: None });
        let (server_sender, server) =
            watch::channel(role::without_last_contact(&mut raft.server_metrics()));
        let heard = peers.newest_leader();
        tokio::spawn(role::follow(raft.clone(), heard, sender, server_sender));
        Consensus {
            liveness: Liveness::start(
                raft.clone(),
                peers.clone(),
                log.watchdog().clone(),
                role.clone(),
            ),
            budget: log.budget().clone(),
            raft,
            role,
            server,
        }
    }

    pub fn liveness(&self) -> &Liveness {
        &self.liveness
    }

    pub fn budget(&self) -> &Arc<Budget> {
        &self.budget
    }

    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    pub fn role(&self) -> Role {
        *self.role.borrow()
    }

    /// Returns a watch on the role. It lags the engine by one message at most.
    pub fn watch_role(&self) -> watch::Receiver<Role> {
        self.role.clone()
    }

    /// Whether this member is no longer the leader, or has other voters and no quorum has acknowledged it for
    /// `silence`.
    pub fn has_lost_quorum(&self, silence: Duration) -> bool {
        self.liveness.quorum_silence().is_none_or(|it| it > silence)
    }

    /// Whether this member is the leader, even if it does not serve yet.
    pub fn is_elected(&self) -> bool {
        self.raft.as_leader().is_ok() && !matches!(self.role(), Role::Follows { leader: Some(_) })
    }

    pub fn election_timeout_max(&self) -> Duration {
        Duration::from_millis(self.raft.config().election_timeout_max)
    }

    pub fn metrics(&self) -> RaftMetrics {
        self.raft.metrics().borrow_watched().clone()
    }

    /// Keep the watch across loop iterations, because a new one reports a change immediately.
    pub fn watch_metrics(&self) -> MetricsWatch {
        MetricsWatch(self.raft.metrics())
    }

    /// Watches the leader and the membership. Wakes far less often than `watch_metrics`.
    pub fn watch_server_metrics(&self) -> ServerMetricsWatch {
        ServerMetricsWatch(self.server.clone())
    }

    /// Appends an entry if this member is still the leader in `term`. Returns once the engine has accepted it, which
    /// preserves the order of calls. `done` is called exactly once, maybe by the state machine, so it must be quick.
    pub async fn propose(&self, term: u64, entry: EntryBytes, done: impl Done) {
        let leader = self.raft.as_leader().ok().filter(|it| it.term() == term);
        let Some(leader) = leader else {
            return done(Err(ProposeError::NotLeader));
        };
        let proposal = Proposal::new(done);
        let written = self
            .raft
            .write(entry)
            .with_leader(leader.to_committed_leader_id())
            .responder(proposal.responder())
            .await;
        if written.is_err() {
            proposal.finish(Err(ProposeError::NotLeader));
        }
    }

    /// Returns once a quorum has confirmed this member's leadership and everything committed before the call is
    /// applied. A subsequent read is linearizable.
    pub async fn confirm_leadership(&self) -> Result<(), ProposeError> {
        read::confirm(&self.raft)
            .await
            .map_err(|_| ProposeError::NotLeader)
    }

    /// Returns true once this member has been leader for `limit` without applying the first entry of its term, which
    /// it needs to serve. Returns false if the engine has stopped.
    ///
    /// Waiting for a quorum does not count. Another leader would wait too, and would restart any snapshot transfer.
    pub async fn leads_without_serving(&self, limit: Duration) -> bool {
        let (mut server, mut role) = (self.watch_server_metrics(), self.watch_role());
        let mut metrics = self.watch_metrics();
        let mut since: Option<Instant> = None;
        loop {
            let leads = server.current().state.is_leader();
            let is_starting = *role.borrow_and_update() == Role::Follows { leader: None } && leads;
            let lags = is_starting && has_unapplied_entries(&metrics.current());
            since = lags.then(|| since.unwrap_or_else(Instant::now));
            let changed = async {
                tokio::select! {
                    runs = server.changed() => runs,
                    changed = role.changed() => changed.is_ok(),
                    runs = metrics.changed(), if is_starting => runs,
                }
            };
            let changed = match since {
                Some(since) if since.elapsed() >= limit => return true,
                Some(since) => timeout_at(since + limit, changed).await,
                None => Ok(changed.await),
            };
            if changed == Ok(false) {
                return false;
            }
        }
    }

    /// Waits until this member has applied everything that the cluster had committed. Returns false if the engine has
    /// stopped.
    pub async fn recovered(&self) -> bool {
        self.raft.wait_for_recovery(None).await.is_ok()
    }

    /// Registers a new snapshot, up to `index`, with the engine, which otherwise purges no further. This fails only
    /// during shutdown, so errors are ignored.
    pub async fn register_snapshot(&self, index: u64) {
        let is_known = |metrics: &RaftMetrics| {
            let known = metrics.snapshot.as_ref();
            known.is_some_and(|known| known.index >= index)
        };
        if self.raft.trigger().snapshot().await.is_ok() {
            let wait = self.raft.wait(Some(REGISTER_TIMEOUT));
            let _ = wait.metrics(is_known, "a new snapshot").await;
        }
    }

    /// Lets the engine purge the log up to and including `index`.
    pub async fn purge(&self, index: u64) {
        if self.metrics().purged.map_or(0, |purged| purged.index) < index {
            let _ = self.raft.trigger().purge_log(index).await;
        }
    }

    /// Waits until the engine stops, through `shutdown` or a storage failure, and returns the reason.
    pub async fn ended(&self) -> String {
        let mut server = self.watch_server_metrics();
        while server.changed().await {}
        match &self.raft.metrics().borrow_watched().running_state {
            Err(fatal) => fatal.to_string(),
            Ok(()) => "the Raft engine has stopped".into(),
        }
    }

    pub async fn shutdown(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "Raft did not shut down cleanly");
        }
    }

    /// Transfers leadership to `to`, a result of `successor`, and returns whether another member now leads. The engine
    /// stops accepting proposals and sending heartbeats at once. If `to` fails, an election follows, which this member
    /// may win.
    pub async fn transfer_leadership(&self, to: MemberId, limit: Duration) -> bool {
        let (me, term) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.id, metrics.current_term)
        };
        let transferred = async {
            self.raft.trigger().transfer_leader(to).await.ok()?;
            let mut role = self.watch_role();
            let decided = role.wait_for(|role| match role {
                Role::Leads { term: now } => *now > term,
                Role::Follows { leader } => leader.is_some_and(|leader| leader != me),
            });
            Some(!decided.await.ok()?.is_leader())
        };
        tokio::time::timeout(limit, transferred).await == Ok(Some(true))
    }

    /// Sets the first configuration. Idempotent for the same voters, here or on another founder.
    pub async fn initialize(&self, voters: BTreeMap<MemberId, String>) -> Result<(), ChangeError> {
        let members: BTreeMap<MemberId, MemberName> = voters
            .into_iter()
            .map(|(id, name)| (id, MemberName(name)))
            .collect();
        match self.raft.initialize(members.clone()).await {
            Ok(()) => Ok(()),
            Err(RaftError::APIError(error)) => {
                // Another founder was initialized first. Its configuration has arrived, or will follow its vote
                // request.
                let has_one = |metrics: &RaftMetrics| metrics.membership_config.log_id().is_some();
                let wait = self.raft.wait(Some(INITIALIZE_TIMEOUT));
                let known = wait.metrics(has_one, "the first configuration").await;
                let same = known.is_ok_and(|known| known.membership_config.nodes().eq(&members));
                match same {
                    true => Ok(()),
                    false => Err(ChangeError::Rejected(error.to_string())),
                }
            }
            Err(RaftError::Fatal(fatal)) => Err(ChangeError::Unknown(fatal.to_string())),
        }
    }

    /// Changes the membership if `term` and the effective configuration, given by its (term, index), still
    /// hold. Returns the new configuration, which is committed or still joint.
    pub async fn change_membership(
        &self,
        change: Change,
        expected: Option<(u64, u64)>,
        term: u64,
    ) -> Result<v1::Membership, ChangeError> {
        let membership = expected.map(|(term, index)| LogId::new_term_index(term, index));
        let stored = membership::change(&self.raft, change, Guard { membership, term }).await?;
        let is_uniform = stored.get_joint_config().len() == 1;
        Ok(view::of(&stored, is_uniform))
    }

    /// The other members of the newest known configuration.
    pub fn others(&self) -> Vec<MemberId> {
        let metrics = self.metrics();
        let members = metrics.membership_config.nodes().map(|(id, _)| *id);
        members.filter(|id| *id != metrics.id).collect()
    }

    /// Looks up a member in the newest known configuration.
    pub fn name_of(&self, member_id: MemberId) -> Option<MemberName> {
        self.raft
            .metrics()
            .borrow_watched()
            .membership_config
            .get_node(&member_id)
            .cloned()
    }

    /// Picks the target of a leadership transfer: `to`, or else the voter with the longest replicated log. It must be
    /// in `reachable` and have the log up to `at_least`.
    pub fn successor(
        &self,
        to: Option<MemberId>,
        reachable: &BTreeSet<MemberId>,
        at_least: u64,
    ) -> Result<MemberId, NoSuccessor> {
        let metrics = self.metrics();
        let (true, Some(replication)) = (metrics.state.is_leader(), &metrics.replication) else {
            return Err(NoSuccessor::Never("this member is not the leader".into()));
        };
        let matched = replication
            .iter()
            .map(|(id, matched)| (*id, matched.as_ref().map_or(0, |log_id| log_id.index())))
            .collect();
        let mut voters: BTreeSet<MemberId> =
            metrics.membership_config.membership().voter_ids().collect();
        voters.remove(&metrics.id);
        successor_of(&voters, &matched, to, reachable, at_least)
    }
}

/// `voters` excludes this member. `matched` holds the last replicated index of each.
fn successor_of(
    voters: &BTreeSet<MemberId>,
    matched: &BTreeMap<MemberId, u64>,
    to: Option<MemberId>,
    reachable: &BTreeSet<MemberId>,
    at_least: u64,
) -> Result<MemberId, NoSuccessor> {
    let matched = |voter: MemberId| matched.get(&voter).copied().unwrap_or(0);
    let candidate = match to {
        Some(to) if !voters.contains(&to) => {
            let reason = format!("member {to} is not one of the other voters");
            return Err(NoSuccessor::Never(reason));
        }
        Some(to) if !reachable.contains(&to) => {
            let reason = format!("member {to} is unreachable or not caught up");
            return Err(NoSuccessor::NotYet(reason));
        }
        Some(to) => to,
        None if voters.is_empty() => {
            let reason = "there is no other voter".into();
            return Err(NoSuccessor::Never(reason));
        }
        None => voters
            .intersection(reachable)
            .copied()
            .max_by_key(|voter| matched(*voter))
            .ok_or_else(|| NoSuccessor::NotYet("no other voter has responded recently".into()))?,
    };
    let behind = at_least.saturating_sub(matched(candidate));
    match behind {
        0 => Ok(candidate),
        _ => Err(NoSuccessor::NotYet(format!(
            "member {candidate} is {behind} entries behind"
        ))),
    }
}

fn has_unapplied_entries(metrics: &RaftMetrics) -> bool {
    metrics.last_applied < metrics.local_committed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_successor_is_another_reachable_voter_with_the_whole_log() {
        let set = |ids: &[u64]| ids.iter().copied().map(MemberId).collect::<BTreeSet<_>>();
        let matched = BTreeMap::from_iter((1..).map(MemberId).zip([50, 48, 50, 50]));
        let choose = |to: Option<u64>, reachable: &[u64], at_least| {
            let to = to.map(MemberId);
            successor_of(&set(&[2, 3]), &matched, to, &set(reachable), at_least).map(|id| id.0)
        };
        assert_eq!(choose(None, &[2, 3, 4], 50), Ok(3));
        assert_eq!(choose(Some(2), &[2, 3], 48), Ok(2));
        assert_eq!(choose(None, &[2], 48), Ok(2), "the better one is away");
        for (to, case) in [(1, "itself"), (4, "a learner"), (9, "nobody knows it")] {
            let rejected = choose(Some(to), &[1, 2, 3, 4, 9], 0);
            assert!(matches!(rejected, Err(NoSuccessor::Never(_))), "{case}");
        }
        let none = successor_of(&set(&[]), &matched, None, &set(&[]), 0);
        assert!(
            matches!(none, Err(NoSuccessor::Never(_))),
            "one voter alone"
        );
        for (to, reachable, case) in [
            (Some(2), &[2, 3][..], "it lags"),
            (Some(3), &[2], "silent"),
            (None, &[], "all are silent"),
        ] {
            let rejected = choose(to, reachable, 50);
            assert!(matches!(rejected, Err(NoSuccessor::NotYet(_))), "{case}");
        }
    }
}
