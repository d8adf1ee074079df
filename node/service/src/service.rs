//! Connects the parts of the service, and hands each request to one of them.

use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures::future::BoxFuture;
use taskstore_proto::v1;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::backend::{AccessRules, Backend};
use crate::capacity;
use crate::claims::Claims;
use crate::clock::{self, Clock};
use crate::error::{AttemptError, no_leader, unavailable, unreadable};
use crate::gate::{Facts, Gate, RequestClass};
use crate::leader::{Leader, schedules};
use crate::level::{self, LevelGate};
use crate::local::LocalReads;
use crate::long_poll::LongPolls;
use crate::members::Members;
use crate::metrics::Metrics;
use crate::peer::reservation::Reservation;
use crate::pool::Pool;
use crate::proposer::Proposer;
use crate::reader::Reader;
use crate::recent_stats::{self, RecentStats};
use crate::request::{Error, MemberView, Origin, Request, Response, UnavailableCause};
use crate::resources::{Capacity, Resources};
use crate::router::Router;
use crate::searcher::Searcher;
use crate::workers::Workers;
use crate::{peer, repair, ticker};
use raft::consensus::{Consensus, Role};
use raft::transport::peers::Peers;
use raft::transport::wire::MemberReport;
use state::State;
use state::commands::{Command, Outcome};
use state::model::{Level, Rejection};
use storage::log_store::LogStore;
use storage::shared_state::SharedState;

pub struct Service {
    gate: Arc<Gate>,
    level_gate: Arc<LevelGate>,
    access_rules: AccessRules,
    router: Arc<Router>,
    pub(crate) leader: Arc<Leader>,
    local: LocalReads,
    members: Members,
    pool: Arc<Pool>,
}

impl Service {
    /// Requests are served only while `own_report` is ready.
    pub fn new(
        consensus: Consensus,
        state: Arc<SharedState>,
        peers: Arc<Peers>,
        own_report: watch::Receiver<MemberReport>,
        metrics: Arc<Metrics>,
        pool: Arc<Pool>,
        long_polls_max: usize,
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
            state.clone(),
            pool.clone(),
            metrics,
        );
        let claims = Claims::start(
            consensus.clone(),
            state.clone(),
            proposer.clone(),
            pool.clone(),
            long_polls_max,
        );
        // The client port limits its own long polls. The leader also holds those that followers forward.
        let long_polls = LongPolls::start(
            consensus.clone(),
            state.clone(),
            peers.clone(),
            3 * long_polls_max,
        );
        let (recent, workers) = (
            Arc::new(RecentStats::default()),
            Arc::new(Workers::default()),
        );
        tokio::spawn(recent_stats::run(
            Arc::downgrade(&recent),
            workers.clone(),
            Arc::downgrade(&state),
            own_report.clone(),
        ));
        tokio::spawn(ticker::run(
            consensus.clone(),
            state.clone(),
            clock.clone(),
            proposer.clone(),
        ));
        let gate = Gate::start(state.clone(), own_report.clone());
        let reader = Reader {
            state: state.clone(),
            gate: gate.clone(),
            recent,
            workers,
            searcher: Arc::new(Searcher::new(state.clone())),
            pool: pool.clone(),
            repairs: Arc::default(),
        };
        let leader = Arc::new(Leader {
            consensus: consensus.clone(),
            state: state.clone(),
            gate: gate.clone(),
            clock,
            proposer,
            claims,
            long_polls: long_polls.clone(),
            capacity: Capacity::default(),
            reader: reader.clone(),
            own_report: own_report.clone(),
            peers: peers.clone(),
        });
        tokio::spawn(schedules::run(Arc::downgrade(&leader)));
        let router = Arc::new(Router {
            consensus: consensus.clone(),
            peers: peers.clone(),
            gate: gate.clone(),
            leader: leader.clone(),
        });
        Service {
            pool,
            gate,
            level_gate,
            access_rules: state.rules(),
            router: router.clone(),
            leader,
            local: LocalReads {
                long_polls,
                reader,
                router,
            },
            members: Members {
                consensus,
                state,
                peers,
                own_report,
                backup_ms: AtomicU64::new(0),
            },
        }
    }

    pub async fn list_members(&self, origin: Origin, deadline: Instant) -> Vec<MemberView> {
        self.members
            .list(origin, self.gate.is_stopping(), deadline)
            .await
    }

    pub fn gate(&self) -> &Gate {
        &self.gate
    }

    pub fn proposer(&self) -> &Proposer {
        &self.leader.proposer
    }

    /// Keeps the store's budgets and the capacity metrics up to date, until the service is dropped.
    pub fn monitor_capacity(
        &self,
        metrics: Arc<Metrics>,
        measure: impl FnMut() -> Option<Resources> + Send + 'static,
    ) {
        let leader = Arc::downgrade(&self.leader);
        tokio::spawn(async move { capacity::run(leader, &metrics, measure).await });
    }

    /// Repairs damaged payloads, until the service is dropped.
    pub fn repair_payloads(&self, log: LogStore, metrics: Arc<Metrics>) {
        let repairs = self.leader.reader.repairs.clone();
        tokio::spawn(repair::run(
            Arc::downgrade(&self.leader),
            repairs,
            log,
            metrics,
        ));
    }

    /// Up to a second old. `None` while the store has no budgets.
    pub fn capacity_status(&self) -> Option<v1::CapacityStatus> {
        self.leader.capacity.status()
    }

    /// Sets `no_worker`, which only the leader knows.
    pub fn check_workers(&self, queues: &mut [v1::ListedQueue]) {
        self.leader.reader.workers.fill(queues, Instant::now());
    }

    pub fn waiters(&self) -> u64 {
        self.leader.claims.parked() + self.local.long_polls.waiting()
    }

    /// Records that the state as of this wall time is in a bucket.
    pub fn record_backup(&self, wall_time_ms: u64) {
        self.members
            .backup_ms
            .fetch_max(wall_time_ms, Ordering::Relaxed);
    }

    /// Proposes an internal command, never a client's, and waits for its outcome.
    pub async fn propose(&self, command: Command, deadline: Instant) -> Result<Outcome, Error> {
        let outcome = self.leader.write(&command, deadline).await;
        outcome.map_err(AttemptError::into_error)
    }

    /// Waits until this member has applied every write that was acknowledged before the call.
    pub async fn catch_up(&self, deadline: Instant) -> Result<(), Error> {
        match self.leader_revision(deadline).await {
            Ok(revision) => self.local.long_polls.applied(revision, deadline).await,
            // No write follows the seal.
            Err(_) if self.gate.is_sealed() => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Reads the store's revision from a leader that is serving clients.
    pub async fn leader_revision(&self, deadline: Instant) -> Result<u64, Error> {
        self.router.leader_revision(deadline).await
    }

    /// Decodes and serves a forwarded request, and encodes the response.
    pub async fn serve_peer(&self, body: Bytes, deadline: Instant) -> Bytes {
        let encode = peer::encode_response;
        let (response, reservation) = match self.start_forwarded(body, deadline) {
            Ok(started) => started,
            Err(error) => return encode(Err(error)),
        };
        let response = reservation.respond(&self.pool, response.await, encode);
        response.unwrap_or_else(|exhausted| encode(Err(exhausted.into())))
    }

    fn start_forwarded(
        &self,
        body: Bytes,
        deadline: Instant,
    ) -> Result<(BoxFuture<'_, Result<Response, Error>>, Reservation), Error> {
        let (mut request, command) = peer::decode_request(&body)?;
        let reservation = Reservation::of(&self.pool, &mut request, body.len())?;
        let response = match command {
            None => self.serve(request, Origin::Peer, deadline),
            command => self.dispatch(request, command, Origin::Peer, deadline),
        };
        Ok((response, reservation))
    }

    pub fn serve(
        &self,
        mut request: Request,
        origin: Origin,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Response, Error>> {
        if request.wait_ms().is_none_or(|wait_ms| *wait_ms == 0) {
            return self.dispatch(request, None, origin, deadline);
        }
        let ended = match self.gate.end_of_long_poll(&request, origin) {
            Ok(ended) => ended,
            Err(error) => return Box::pin(ready(Err(error))),
        };
        let response = self.dispatch(request, None, origin, deadline);
        Box::pin(async move {
            tokio::select! {
                biased;
                response = response => response,
                error = ended => Err(error),
            }
        })
    }

    /// `command` is the encoded command of a forwarded write, if it can be appended unchanged. Each kind of request
    /// gets its own future, so that a write does not pay for the size of the others.
    fn dispatch(
        &self,
        request: Request,
        command: Option<Bytes>,
        origin: Origin,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Response, Error>> {
        match self.check(&request, origin) {
            Ok(()) => {}
            Err(Error::Rejected(Rejection::FeatureNotActive { .. })) => {
                return Box::pin(self.serve_lowered(request, deadline));
            }
            Err(error) => return Box::pin(ready(Err(error))),
        }
        match (request, origin) {
            (Request::ListMembers, _) => {
                Box::pin(
                    async move { Ok(Response::Members(self.list_members(origin, deadline).await)) },
                )
            }
            (Request::GetTime, _) => {
                let unix_ms = clock::now_ms();
                Box::pin(ready(Ok(Response::Time { unix_ms })))
            }
            (Request::GetBudgets, _) => {
                let budgets = self.leader.capacity.own_budgets(&self.leader.state);
                Box::pin(ready(Ok(Response::Budgets(budgets))))
            }
            (Request::GetPayloads(seqs), _) => Box::pin(async move {
                let copies = repair::copies(&self.leader.state, &seqs).await;
                Ok(Response::Payloads(copies.map_err(unreadable)?))
            }),
            (Request::Local(local), _) => Box::pin(self.local.serve(local, deadline)),
            (request, Origin::Client) => Box::pin(self.router.route(request, deadline)),
            (request, Origin::Peer) => Box::pin(async move {
                let response = self
                    .router
                    .serve_forwarded(&request, command, deadline)
                    .await;
                response.map_err(AttemptError::into_error)
            }),
        }
    }

    /// Serves a client's request that is above the feature level which this member has applied.
    async fn serve_lowered(
        &self,
        mut request: Request,
        deadline: Instant,
    ) -> Result<Response, Error> {
        self.catch_up(deadline).await?;
        if self.level_gate.admit_request(&request).is_err() {
            let lowered = self.leader.state.read(|state| level::lower(state, request));
            request = lowered.map_err(Error::Rejected)?;
            self.level_gate.admit_request(&request)?;
        }
        self.dispatch(request, None, Origin::Client, deadline).await
    }

    /// Checks that this member may serve the request, and that the store's feature level allows it.
    fn check(&self, request: &Request, origin: Origin) -> Result<(), Error> {
        match RequestClass::of(request, origin) {
            RequestClass::Local => self.gate.check_request(RequestClass::Local, request)?,
            // Each attempt checks the namespace of a routed request.
            class => drop(self.gate.check(class)?),
        }
        let Err(inactive) = self.level_gate.admit_request(request) else {
            return Ok(());
        };
        // A member that has not caught up may not know the level yet.
        self.check_ready()?;
        Err(match origin {
            Origin::Client => inactive,
            // The sender has already applied the new level, and will retry.
            Origin::Peer => unavailable(
                UnavailableCause::NotReady,
                "the member has not yet reached the feature level that the request requires",
            ),
        })
    }
}

impl Backend for Service {
    fn call(&self, request: Request, deadline: Instant) -> BoxFuture<'_, Result<Response, Error>> {
        self.serve(request, Origin::Client, deadline)
    }

    fn check_ready(&self) -> Result<(), Error> {
        self.gate.check(RequestClass::Routed).map(drop)
    }

    fn access_rules(&self) -> Option<&AccessRules> {
        Some(&self.access_rules)
    }

    fn store_id(&self) -> &str {
        &self.router.peers.member().cluster_id
    }

    fn leader(&self) -> Option<String> {
        let consensus = &self.router.consensus;
        match consensus.role() {
            Role::Follows { leader: Some(id) } => Some(consensus.name_of(id)?.0),
            _ => None,
        }
    }

    fn check_leader(&self, request: &Request) -> Result<(), Error> {
        match self.router.is_leaderless()
            && RequestClass::of(request, Origin::Client) == RequestClass::Routed
        {
            true => Err(no_leader()),
            false => Ok(()),
        }
    }

    fn feature_level(&self) -> Level {
        self.leader.state.read(State::feature_level)
    }

    fn facts(&self) -> Facts {
        self.gate.facts()
    }
}
