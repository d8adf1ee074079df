//! Serves client requests on a member: routes them to the leader, batches commands into log entries, and holds long
//! polls. Every request, local or forwarded, enters through [`Service::serve`].
//!
//! ```text
//! request ─▶ level check ─▶ routing ─┬─ follower: forward to the leader
//!                                    └─ leader: handlers ─┬─ read ─▶ state
//!                                                         ├─ write ─▶ proposer ─▶ Raft log ─▶ state
//!                                                         └─ wait in claims or long_poll, then read or write
//! ```
//!
//! The servers call [`authorization`] first. In the background, `ticker` and [`schedules`] propose what is due,
//! [`clock`] timestamps the entries, and [`snapshots`] compacts the log. [`takeover`] stops a replaced store from
//! serving.
//!
//! A follower retries when nothing was appended, and also when the outcome is unknown, because requests are idempotent:
//! a create by its task id, a claim by its claim id, a settle by its lease token, and a transaction by its request id.
//! Callers see a failover as a slow response, and get an error only if no leader is elected in time.

pub mod authorization;
mod backend;
mod claims;
pub mod clock;
mod handlers;
pub mod legacy;
pub mod level;
mod long_poll;
pub mod memory;
pub mod metrics;
mod ownership;
pub mod proposer;
pub mod recent_stats;
pub mod request;
mod routing;
pub mod schedules;
pub mod snapshots;
pub mod takeover;
#[cfg(test)]
mod tests;
mod ticker;

use std::future::ready;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::sync::watch;

pub use self::backend::{AccessRules, Backend, Standing};
use self::claims::Claims;
use self::clock::Clock;
use self::level::LevelGate;
use self::long_poll::LongPolls;
use self::metrics::Metrics;
use self::proposer::Proposer;
use self::recent_stats::RecentStats;
use self::request::{Error, Request, Response, UnavailableCause};
use self::takeover::Clearance;
use raft::consensus::{Consensus, ProposeError, Role};
use raft::transport::peers::Peers;
use raft::transport::wire::MemberReport;
use state::model::TakeoverSummary;
use storage::shared_state::SharedState;

/// The retry delay suggested to callers while no leader is known.
const NO_LEADER_RETRY_MS: u64 = 200;

/// For small maps on the request path, where SipHash would cost more than the lookup.
type FastMap<K, V> = std::collections::HashMap<K, V, foldhash::fast::RandomState>;

/// Where a request comes from. A request from a peer is never forwarded again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    Client,
    Peer,
}

pub struct Service {
    consensus: Consensus,
    state: Arc<SharedState>,
    clock: Clock,
    level_gate: Arc<LevelGate>,
    proposer: Proposer,
    claims: Claims,
    long_polls: Arc<LongPolls>,
    peers: Arc<Peers>,
    /// What this member reports to its peers. Requests are served only while `ready` is set.
    own_report: watch::Receiver<MemberReport>,
    access_rules: AccessRules,
    takeover: watch::Receiver<TakeoverSummary>,
    clearance: Clearance,
    memory: memory::MemoryGuard,
    ownership: ownership::OwnershipCache,
    is_leaving: AtomicBool,
    recent: Arc<RecentStats>,
    /// Wall time of the newest state that this member has uploaded to a bucket.
    backup_ms: AtomicU64,
}

#[derive(Debug)]
enum AttemptError {
    /// Nothing was appended, so the request can safely be sent elsewhere.
    NotLeader,
    /// The request may have taken effect. Retrying it with the same ids is safe.
    Unknown(String),
    /// Returned to the caller without a retry.
    Final(Error),
}

impl AttemptError {
    fn into_error(self) -> Error {
        match self {
            AttemptError::Final(error) => error,
            AttemptError::Unknown(reason) => Error::OutcomeUnknown { reason },
            AttemptError::NotLeader => {
                unavailable(UnavailableCause::NoLeader, "this member is not the leader")
            }
        }
    }
}

impl Service {
    pub fn new(
        consensus: Consensus,
        state: Arc<SharedState>,
        peers: Arc<Peers>,
        own_report: watch::Receiver<MemberReport>,
        metrics: Arc<Metrics>,
    ) -> Service {
        let clock = Clock::start(
            consensus.clone(),
            state.clone(),
            peers.clone(),
            metrics.clone(),
        );
        let level_gate = Arc::new(LevelGate::new(state.clone()));
        let proposer = Proposer::start(
            consensus.clone(),
            clock.clone(),
            level_gate.clone(),
            metrics,
        );
        let claims = Claims::start(consensus.clone(), state.clone(), proposer.clone());
        let long_polls = LongPolls::start(consensus.clone(), state.clone(), peers.clone());
        let recent = Arc::new(RecentStats::default());
        tokio::spawn(recent_stats::run(
            Arc::downgrade(&recent),
            Arc::downgrade(&state),
            own_report.clone(),
        ));
        tokio::spawn(ticker::run(
            consensus.clone(),
            state.clone(),
            clock.clone(),
            proposer.clone(),
        ));
        Service {
            access_rules: state.rules(),
            takeover: state.takeover_summary(),
            clearance: Clearance::default(),
            memory: memory::MemoryGuard::default(),
            ownership: Default::default(),
            consensus,
            state,
            clock,
            level_gate,
            proposer,
            claims,
            long_polls,
            peers,
            own_report,
            is_leaving: AtomicBool::new(false),
            recent,
            backup_ms: AtomicU64::new(0),
        }
    }

    /// Prepares for shutdown. A member that was removed from the cluster learns of no new leader while clients may
    /// still reach it, so from now on it forwards to each other member in turn.
    pub fn leave(&self) {
        self.is_leaving.store(true, Ordering::Relaxed);
    }

    pub fn proposer(&self) -> &Proposer {
        &self.proposer
    }

    pub fn waiters(&self) -> u64 {
        self.claims.parked() + self.long_polls.waiting()
    }

    fn check_ready(&self) -> Result<(), Error> {
        if self.own_report.borrow().ready {
            return Ok(());
        }
        let reason = "the member has not caught up yet";
        Err(unavailable(UnavailableCause::NotReady, reason))
    }

    pub fn serve(
        &self,
        mut request: Request,
        origin: Origin,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Response, Error>> {
        if request.wait_ms().is_none_or(|wait_ms| *wait_ms == 0) {
            return self.serve_encoded(request, None, origin, deadline);
        }
        let sealed = self.end_on_seal(&request);
        let response = self.serve_encoded(request, None, origin, deadline);
        Box::pin(async move {
            tokio::select! {
                biased;
                response = response => response,
                rejected = sealed => rejected,
            }
        })
    }

    /// `command` is the encoded command of a forwarded write, if it can be appended unchanged. Each kind of request
    /// gets its own future, so that a write does not pay for the size of the others.
    fn serve_encoded(
        &self,
        request: Request,
        command: Option<Bytes>,
        origin: Origin,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Response, Error>> {
        if let Err(error) = self.admit(&request, origin) {
            return Box::pin(ready(Err(error)));
        }
        match (request, origin) {
            (Request::ListMembers, _) => {
                Box::pin(async move { Ok(Response::Members(self.members(origin, deadline).await)) })
            }
            (Request::GetTime, _) => {
                let unix_ms = clock::now_ms();
                Box::pin(ready(Ok(Response::Time { unix_ms })))
            }
            (Request::Local(local), _) => Box::pin(self.serve_local(local, deadline)),
            (request, Origin::Client) => Box::pin(self.route(request, deadline)),
            (request, Origin::Peer) => Box::pin(async move {
                let response = self.serve_forwarded(&request, command, deadline).await;
                response.map_err(AttemptError::into_error)
            }),
        }
    }

    /// Checks that this member is ready, and that the store's feature level allows the request.
    fn admit(&self, request: &Request, origin: Origin) -> Result<(), Error> {
        let is_active = || self.level_gate.admit(|| level::of_request(request));
        match request {
            Request::GetTime => Ok(()),
            // This is needed most during an outage, so it requires neither a leader nor a ready member.
            Request::ListMembers => {
                is_active().or_else(|inactive| self.check_ready().and(Err(inactive)))
            }
            _ => {
                self.check_ready()?;
                is_active().map_err(|inactive| match origin {
                    Origin::Client => inactive,
                    // The sender has already applied the new level, and will retry.
                    Origin::Peer => unavailable(
                        UnavailableCause::NotReady,
                        "the member has not yet reached the feature level that the request requires",
                    ),
                })
            }
        }
    }
}

impl Backend for Service {
    fn call(&self, request: Request, deadline: Instant) -> BoxFuture<'_, Result<Response, Error>> {
        self.serve(request, Origin::Client, deadline)
    }

    fn feature_level(&self) -> Result<u32, Error> {
        self.check_ready()?;
        Ok(self.level_gate.level())
    }

    fn access_rules(&self) -> Option<&AccessRules> {
        Some(&self.access_rules)
    }

    fn standing(&self) -> Standing {
        self.current_standing()
    }

    fn leader(&self) -> Option<String> {
        match self.consensus.role() {
            Role::Follows { leader: Some(id) } => Some(self.consensus.name_of(id)?.0),
            _ => None,
        }
    }
}

impl From<Error> for AttemptError {
    fn from(error: Error) -> AttemptError {
        AttemptError::Final(error)
    }
}

impl From<ProposeError> for AttemptError {
    fn from(error: ProposeError) -> AttemptError {
        match error {
            ProposeError::NotLeader => AttemptError::NotLeader,
            ProposeError::Unknown(reason) => AttemptError::Unknown(reason),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn unavailable(cause: UnavailableCause, reason: &str) -> Error {
    Error::Unavailable {
        cause,
        reason: reason.into(),
        retry_after_ms: NO_LEADER_RETRY_MS,
    }
}
