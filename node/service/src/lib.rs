//! The single entry point for client requests. Each one, whether it arrives here or is forwarded by another
//! member, passes through `Service::serve`.
//!
//! The leader serves a request, and a follower forwards it over the peer transport. The follower retries when
//! nothing was appended, and also when the outcome is unknown, because requests are idempotent: a create by
//! its id, a claim by its claim id, a settle by its token, a write by its request id. So a caller sees a
//! fail-over as a slow answer, and gets an error only if no leader is found in time.

pub mod claims;
pub mod clock;
#[cfg(test)]
mod golden;
mod leading;
pub mod level;
#[cfg(test)]
mod long_load;
mod members;
pub mod metrics;
pub mod old;
pub mod proposer;
mod reads;
pub mod recent;
mod records;
pub mod request;
pub mod rights;
pub mod schedules;
#[cfg(test)]
mod slow_follower;
pub mod snapshots;
pub mod ticker;
mod waits;
mod writes;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::sync::watch;

use self::claims::Claims;
use self::clock::Clock;
use self::level::Gate;
use self::proposer::Proposer;
use self::recent::Recent;
use self::request::{Error, Request, Response, UnavailableCause};
use self::waits::Waits;
use crate::metrics::Metrics;
use raft::consensus::{Consensus, ProposeError, Role};
use raft::transport::peers::Peers;
use raft::transport::wire::Facts;
use state::model::AccessRow;
use storage::store::Store;

/// The rules of a store. Whoever waits for them hears of each change.
pub type Rules = watch::Receiver<Option<Arc<AccessRow>>>;

/// The interface through which the gRPC and HTTP servers call the service.
pub trait Door: Send + Sync + 'static {
    /// Serves a request, or returns an error, at `deadline` at the latest.
    fn call(&self, request: Request, deadline: Instant) -> BoxFuture<'_, Result<Response, Error>>;

    /// Returns the feature level of the store, or a retryable error until the member has applied its log: before that,
    /// it knows only a level that the store may have left long ago.
    fn feature_level(&self) -> Result<u32, Error> {
        Ok(level::FIRST)
    }

    /// Returns who may do what, as the member has applied it. Without anything, everybody may do everything.
    fn rules(&self) -> Option<&Rules> {
        None
    }

    /// Returns the id of the store, or nothing where clients need none.
    fn store_id(&self) -> &str {
        ""
    }

    /// Returns the name of the member that leads, if another one does.
    fn leader(&self) -> Option<String> {
        None
    }

    /// Returns whether the member is about to end the connections of its clients.
    fn is_closing(&self) -> bool {
        false
    }
}

/// Retry advice for callers that were refused because no leader is known.
const NO_LEADER_RETRY_MS: u64 = 200;

/// Where a request comes from. A request from a peer is never forwarded again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    Client,
    Peer,
}

/// The service of one member.
pub struct Service {
    consensus: Consensus,
    state: Arc<Store>,
    clock: Clock,
    gate: Arc<Gate>,
    proposer: Proposer,
    claims: Claims,
    waits: Arc<Waits>,
    peers: Arc<Peers>,
    /// The facts that this member tells the others about itself. The service answers only while `ready` is set.
    own: watch::Receiver<Facts>,
    rules: Rules,
    is_leaving: AtomicBool,
    recent: Arc<Recent>,
    /// Wall time of the newest state that this member has put into a bucket.
    backup_ms: AtomicU64,
}

/// Why one try of a request failed.
#[derive(Debug)]
enum Miss {
    /// Nothing was appended, so the request can safely be sent elsewhere.
    NotHere,
    /// The request may have taken effect. Sending it again with the same ids is safe.
    Unknown(String),
    /// An error that the caller must see.
    Final(Error),
}

impl Miss {
    /// Returns what a caller is told that this try was made for.
    fn into_error(self) -> Error {
        match self {
            Miss::Final(error) => error,
            Miss::Unknown(reason) => Error::OutcomeUnknown { reason },
            Miss::NotHere => unavailable(UnavailableCause::NoLeader, "this member is not the leader"),
        }
    }
}

impl Service {
    pub fn new(
        consensus: Consensus,
        state: Arc<Store>,
        peers: Arc<Peers>,
        own: watch::Receiver<Facts>,
        metrics: Arc<Metrics>,
    ) -> Service {
        let clock = Clock::start(
            consensus.clone(),
            state.clone(),
            peers.clone(),
            metrics.clone(),
        );
        let gate = Arc::new(Gate::new(state.clone()));
        let proposer = Proposer::start(consensus.clone(), clock.clone(), gate.clone(), metrics);
        let claims = Claims::start(consensus.clone(), state.clone(), proposer.clone());
        let waits = Waits::start(consensus.clone(), state.clone(), peers.clone());
        let recent = Arc::new(Recent::default());
        tokio::spawn(recent::run(
            Arc::downgrade(&recent),
            Arc::downgrade(&state),
            own.clone(),
        ));
        tokio::spawn(ticker::run(
            consensus.clone(),
            state.clone(),
            clock.clone(),
            proposer.clone(),
        ));
        Service {
            rules: state.rules(),
            consensus,
            state,
            clock,
            gate,
            proposer,
            claims,
            waits,
            peers,
            own,
            is_leaving: AtomicBool::new(false),
            recent,
            backup_ms: AtomicU64::new(0),
        }
    }

    /// Prepares for the stop of this member. It may have been removed from the cluster: then it hears of no
    /// later leader, while clients are still sent here. From now on it asks the other members in turn.
    pub fn leave(&self) {
        self.is_leaving.store(true, Ordering::Relaxed);
    }

    pub fn proposer(&self) -> &Proposer {
        &self.proposer
    }

    /// Returns the number of requests that are parked on this member.
    pub fn waiters(&self) -> u64 {
        self.claims.parked() + self.waits.waiting()
    }

    fn check_ready(&self) -> Result<(), Error> {
        match self.own.borrow().ready {
            true => Ok(()),
            false => Err(unavailable(
                UnavailableCause::NotReady,
                "the member has not caught up yet",
            )),
        }
    }

    /// Serves a request that came from `origin`.
    pub async fn serve(
        &self,
        request: Request,
        origin: Origin,
        deadline: Instant,
    ) -> Result<Response, Error> {
        self.serve_encoded(request, None, origin, deadline).await
    }

    /// Serves a request. `command` holds the bytes of its command, if another member has encoded that.
    async fn serve_encoded(
        &self,
        request: Request,
        command: Option<Bytes>,
        origin: Origin,
        deadline: Instant,
    ) -> Result<Response, Error> {
        if matches!(request, Request::ListMembers) {
            if let Err(inactive) = self.gate.admit(level::of_request(&request)) {
                return self.check_ready().and(Err(inactive));
            }
            // The answer is wanted most while something is wrong, so it needs neither a leader nor a ready member.
            return Ok(Response::Members(self.members(origin, deadline).await));
        }
        if matches!(request, Request::TellTime) {
            let unix_ms = clock::now_ms();
            return Ok(Response::Time { unix_ms });
        }
        self.check_ready()?;
        match (self.gate.admit(level::of_request(&request)), origin) {
            (Ok(()), _) => match (request, origin) {
                (Request::Here(here), _) => Box::pin(self.here(here, deadline)).await,
                (request, Origin::Client) => self.find_leader(request, deadline).await,
                (request, Origin::Peer) => {
                    let answer = self.lead_for_peer(&request, command, deadline).await;
                    answer.map_err(Miss::into_error)
                }
            },
            (Err(refused), Origin::Client) => Err(refused),
            // The member that sent the request has applied its level already, and tries again.
            (Err(_), Origin::Peer) => Err(unavailable(
                UnavailableCause::NotReady,
                "the member has not yet reached the feature level that the request requires",
            )),
        }
    }
}

impl Door for Service {
    fn call(&self, request: Request, deadline: Instant) -> BoxFuture<'_, Result<Response, Error>> {
        Box::pin(self.serve(request, Origin::Client, deadline))
    }

    fn feature_level(&self) -> Result<u32, Error> {
        self.check_ready()?;
        Ok(self.gate.level())
    }

    fn rules(&self) -> Option<&Rules> {
        Some(&self.rules)
    }

    fn leader(&self) -> Option<String> {
        match self.consensus.role() {
            Role::Follows { leader: Some(id) } => Some(self.consensus.name_of(id)?.0),
            _ => None,
        }
    }
}

impl From<ProposeError> for Miss {
    fn from(error: ProposeError) -> Miss {
        match error {
            ProposeError::NotLeader => Miss::NotHere,
            ProposeError::Unknown(reason) => Miss::Unknown(reason),
        }
    }
}

fn unavailable(cause: UnavailableCause, reason: &str) -> Error {
    Error::Unavailable {
        cause,
        reason: reason.into(),
        retry_after_ms: NO_LEADER_RETRY_MS,
    }
}

#[cfg(test)]
mod tests;
