//! Long-polling claims. An idle claim writes nothing to the log: it is parked in memory, and proposed only when one of
//! its queues has an available task.
//!
//! ```text
//! claim ─▶ parked ──available──▶ in flight ──tasks──▶ response
//!            ▲                      │ empty, time left      │ caller gone
//!            └──────────────────────┘                       └─▶ release proposed
//! ```
//!
//! A proposed create announces the tasks that it will add, and is held until the claims waiting for them are queued
//! behind it. So a single entry both creates and leases a task. A claim that gets nothing, for example because the
//! create was rejected, is parked again.
//!
//! One dispatcher task owns all waiters. It reserves available tasks for the claims in flight, so a thousand waiters
//! for one new task cost one entry. When this member loses leadership, all waiters fail at once.
//!
//! A claim is proposed only once the memory for its response is reserved, so a burst waits without holding leases. Calls
//! with the same claim id take turns, so that the state shows what each can return.
//!
//! Claimed tasks are handed over in a `Grant`. Dropping it releases them, unless another call with the same claim id
//! delivers them. If a response is lost after the leader has sent it, its leases simply expire.

mod expected;
mod grant;
mod memory;
mod parked;
mod reservations;

use std::collections::VecDeque;
use std::collections::hash_map::Entry;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, unfold};
use futures::{StreamExt, poll};
use taskstore_wire::quiet::Branch;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use self::grant::{Call, Calls, ClaimKey};
pub use self::grant::{Grant, lease_of, settle_all};
use self::memory::ResponseMemory;
pub use self::memory::{MEMORY_RETRY, MEMORY_WAIT};
use self::parked::Parked;
use self::reservations::{Reservation, Reservations};
use crate::error::{AttemptError, flatten, overloaded};
use crate::fast_map::FastMap;
use crate::pool::{Permit, Pool};
use crate::proposer::{self, Admitted, Hold, Proposer};
use crate::request::Error;
use raft::consensus::Consensus;
use state::commands::{Claim, Claimed, Command, Outcome};
use state::model::Name;
use storage::shared_state::SharedState;

/// Claims and announced creates that the dispatcher has not seen yet.
const ARRIVALS_MAX: usize = 16_384;
/// How often disconnected waiters are removed and mispredicted queues are reset.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// Waiting claims are served in the order of their ids, so this bit puts one behind all without it.
const BEHIND_OTHERS: u64 = 1 << 63;

type ClaimResult = Result<Grant, AttemptError>;
type QueueKey = (Name, Name);

struct Waiter {
    claim: Claim,
    deadline: Instant,
    reply: oneshot::Sender<ClaimResult>,
    call: Call,
}

/// The number of tasks that a queued command will create in each queue.
struct Expected {
    tasks: Vec<(QueueKey, u64)>,
    hold: Hold,
}

#[derive(Clone)]
pub struct Claims {
    proposer: Proposer,
    waiters: mpsc::Sender<Waiter>,
    expected: mpsc::Sender<Expected>,
    parked: Arc<AtomicU64>,
    calls: Arc<Calls>,
}

impl Claims {
    pub fn start(
        consensus: Consensus,
        state: Arc<SharedState>,
        proposer: Proposer,
        pool: Arc<Pool>,
        parked_max: usize,
    ) -> Claims {
        let (waiters, incoming) = mpsc::channel(ARRIVALS_MAX);
        let (expected, expected_rx) = mpsc::channel(ARRIVALS_MAX);
        let calls = Arc::new(Calls::new(proposer.clone()));
        let dispatcher = Dispatcher {
            consensus,
            state,
            proposer: proposer.clone(),
            memory: ResponseMemory::new(pool),
            parked: Parked::default(),
            parked_max,
            reservations: Reservations::default(),
            in_flight: FuturesUnordered::new(),
            proposed: FastMap::default(),
            outcomes: Branch::default(),
            next_id: 0,
            parked_count: Arc::default(),
        };
        let parked = dispatcher.parked_count.clone();
        tokio::spawn(dispatcher.run(incoming, expected_rx));
        Claims {
            proposer,
            waiters,
            expected,
            parked,
            calls,
        }
    }

    pub fn parked(&self) -> u64 {
        self.parked.load(Ordering::Relaxed)
    }

    /// Queues a command, ahead of the claims that wait for its tasks.
    pub(super) fn queue_ahead(
        &self,
        command: &Command,
        admitted: Admitted,
    ) -> Result<proposer::Receiver, Error> {
        let tasks = match self.parked() {
            0 => Vec::new(),
            _ => expected::created_by(command),
        };
        if tasks.is_empty() {
            return self.proposer.queue(admitted);
        }
        let (outcome, hold) = self.proposer.queue_held(admitted)?;
        // If the channel is full, the claims are proposed once the tasks exist.
        let _ = self.expected.try_send(Expected { tasks, hold });
        Ok(outcome)
    }

    /// Submits a claim that waits until `deadline` at most. At the limit of waiting claims, the namespace with the
    /// most loses its oldest.
    pub(super) fn enter(
        &self,
        claim: Claim,
        deadline: Instant,
    ) -> Result<oneshot::Receiver<ClaimResult>, Error> {
        let permit = self
            .waiters
            .try_reserve()
            .map_err(|_| too_many_waiters(ARRIVALS_MAX))?;
        let (reply, result) = oneshot::channel();
        let call = self.calls.begin(&claim);
        permit.send(Waiter {
            claim,
            deadline,
            reply,
            call,
        });
        Ok(result)
    }
}

fn too_many_waiters(limit: usize) -> Error {
    overloaded(limit, "waiting claims")
}

impl Waiter {
    fn respond(self, tasks: Vec<Claimed>, memory: Option<Permit>) {
        // If the caller has disconnected, the grant is dropped here, which releases the tasks.
        let _ = self.reply.send(Ok(Grant::new(tasks, memory, self.call)));
    }

    /// For a claim that is not in the log.
    fn respond_empty(self) {
        let _ = self.reply.send(Ok(Grant::uncommitted(self.call)));
    }

    fn reject(self, failure: AttemptError) {
        let _ = self.reply.send(Err(failure));
    }
}

/// A claim on its way to the log.
struct Sent {
    id: u64,
    waiter: Waiter,
    /// Only a repeated claim reserves no tasks.
    reservation: Option<Reservation>,
}

struct InFlight {
    sent: Sent,
    memory: Option<Permit>,
    outcome: Result<Outcome, AttemptError>,
}

async fn in_flight(
    sent: Sent,
    memory: Option<Permit>,
    proposed: Result<proposer::Receiver, Error>,
) -> InFlight {
    let outcome = match proposed {
        Ok(outcome) => flatten(outcome.await),
        Err(error) => Err(AttemptError::Final(error)),
    };
    InFlight {
        sent,
        memory,
        outcome,
    }
}

struct Dispatcher {
    consensus: Consensus,
    state: Arc<SharedState>,
    proposer: Proposer,
    memory: Arc<ResponseMemory>,
    parked: Parked,
    parked_max: usize,
    reservations: Reservations,
    in_flight: FuturesUnordered<BoxFuture<'static, InFlight>>,
    /// For each claim id in flight, the calls that wait for their turn.
    proposed: FastMap<ClaimKey, VecDeque<Sent>>,
    /// Polls `in_flight`.
    outcomes: Branch,
    next_id: u64,
    parked_count: Arc<AtomicU64>,
}

impl Dispatcher {
    async fn run(
        mut self,
        mut incoming: mpsc::Receiver<Waiter>,
        mut expected: mpsc::Receiver<Expected>,
    ) {
        // The loop runs for nearly every claim, so its sources outlive an iteration and are polled only when woken.
        let mut roles = pin!(unfold(self.consensus.watch_role(), |mut role| async {
            role.changed().await.ok().map(|()| ((), role))
        }));
        let mut gained = pin!(unfold(self.state.clone(), |state| async {
            Some((state.next_gained().await, state))
        }));
        let mut sweep = tokio::time::interval(SWEEP_INTERVAL);
        let mut expiry = pin!(sleep_until(Instant::now()));
        let [
            mut arrivals,
            mut creates,
            mut gains,
            mut elections,
            mut sweeps,
        ]: [Branch; 5] = Default::default();
        loop {
            let next_deadline = self.parked.next_deadline();
            if let Some(deadline) = next_deadline.filter(|deadline| *deadline != expiry.deadline())
            {
                expiry.as_mut().reset(deadline);
            }
            tokio::select! {
                waiter = arrivals.next(|cx| incoming.poll_recv(cx)) => {
                    let Some(waiter) = waiter else { return };
                    self.admit(waiter);
                    while let Ok(waiter) = incoming.try_recv() {
                        self.admit(waiter);
                    }
                }
                Some(Expected { tasks, hold }) = creates.next(|cx| expected.poll_recv(cx)) => {
                    tasks.into_iter().for_each(|(queue, tasks)| self.send_early(&queue, tasks));
                    drop(hold);
                }
                Some(done) = self.outcomes.next(|cx| self.in_flight.poll_next_unpin(cx)), if !self.in_flight.is_empty() => {
                    self.complete(done);
                    // Complete all claims of the same entry together.
                    while let Poll::Ready(Some(done)) = poll!(self.outcomes.next(|cx| self.in_flight.poll_next_unpin(cx))) {
                        self.complete(done);
                    }
                }
                Some(ready) = gains.next(|cx| gained.poll_next_unpin(cx)) => self.dispatch(ready),
                changed = elections.next(|cx| roles.poll_next_unpin(cx)) => {
                    if changed.is_none() { return }
                    if !self.is_leader() {
                        self.reject_all();
                    }
                }
                () = &mut expiry, if next_deadline.is_some() => self.expire_waiters(),
                _ = sweeps.next(|cx| sweep.poll_tick(cx)) => {
                    self.parked.sweep();
                    self.reservations.reset_predictions();
                    // No event tells when a full namespace has space for leases again.
                    self.dispatch(self.parked.queues());
                }
            }
            self.parked_count
                .store(self.parked.count() as u64, Ordering::Relaxed);
        }
    }

    /// A retried claim gets the tasks that it already holds. A new claim takes available tasks or is parked.
    fn admit(&mut self, mut waiter: Waiter) {
        if !self.is_leader() {
            return waiter.reject(AttemptError::NotLeader);
        }
        let id = self.next_id;
        self.next_id += 1;
        let claim = &waiter.claim;
        let held = self
            .state
            .read(|state| state.holds_claim(&claim.namespace, &claim.claim_id));
        waiter.call.is_repeat = held;
        // It follows the earlier claim into the log, and so gets the same tasks.
        if held || self.proposed.contains_key(waiter.call.claim()) {
            self.propose(id, waiter, None);
            return;
        }
        self.send_or_park(id, waiter);
    }

    /// Proposes a claim if one of its queues has an unreserved task. Otherwise parks it until its deadline.
    fn send_or_park(&mut self, id: u64, waiter: Waiter) {
        let claim = &waiter.claim;
        let ready = claim.queues.iter().find_map(|queue| {
            let key = (claim.namespace.clone(), queue.clone());
            let tasks = self.unreserved(&key);
            (tasks > 0).then_some((tasks, key))
        });
        if let Some((tasks, queue)) = ready {
            self.send(id, waiter, queue, (tasks, false));
        } else if waiter.deadline <= Instant::now() {
            waiter.respond_empty();
        } else {
            // A worker that runs a suspect would keep deferring the next one, which an idle worker could take.
            let id = match self.state.read(|state| state.defers_suspects(claim)) {
                true => id | BEHIND_OTHERS,
                false => id & !BEHIND_OTHERS,
            };
            self.parked.insert(id, waiter);
            while self.parked.slots() > self.parked_max
                && let Some(evicted) = self.parked.take_from_fullest_namespace()
            {
                evicted.reject(AttemptError::Final(too_many_waiters(self.parked_max)));
            }
        }
    }

    fn is_leader(&self) -> bool {
        self.consensus.role().is_leader()
    }

    /// The number of available tasks in a queue that are not reserved for claims in flight.
    fn unreserved(&self, key: &QueueKey) -> u64 {
        let available = self.state.read(|state| state.available(&key.0, &key.1));
        self.reservations.left(key, available)
    }

    /// Proposes the oldest waiting claims of these queues while unreserved tasks remain.
    fn dispatch(&mut self, queues: impl IntoIterator<Item = QueueKey>) {
        for key in queues {
            while self.parked.count() > 0
                && let tasks @ 1.. = self.unreserved(&key)
                && let Some((id, waiter)) = self.parked.take_first(&key)
            {
                self.send(id, waiter, key.clone(), (tasks, false));
            }
        }
    }

    /// Proposes the oldest waiting claims of a queue right after a command that will create tasks in it.
    fn send_early(&mut self, queue: &QueueKey, mut tasks: u64) {
        while tasks > 0
            && self.reservations.may_reserve_early(queue)
            && let Some((id, waiter)) = self.parked.take_first(queue)
        {
            tasks -= self.send(id, waiter, queue.clone(), (tasks, true));
        }
    }

    /// Proposes a claim on a queue with `tasks` tasks, which do not exist yet if `is_early`. Returns how many it
    /// reserves.
    fn send(
        &mut self,
        id: u64,
        waiter: Waiter,
        queue: QueueKey,
        (tasks, is_early): (u64, bool),
    ) -> u64 {
        if waiter.reply.is_closed() {
            return 0;
        }
        if waiter.call.is_obsolete() {
            waiter.respond_empty();
            return 0;
        }
        let tasks = tasks.min(u64::from(waiter.claim.max_tasks));
        let reservation = self.reservations.reserve(queue, tasks, is_early);
        self.propose(id, waiter, Some(reservation));
        tasks
    }

    /// Proposes the parked claims that share their id with a call that got tasks. They get the same tasks.
    fn propose_duplicates(&mut self, call: &Call) {
        if call.is_only() {
            return;
        }
        for (id, waiter) in self.parked.take_same(call.claim()) {
            self.propose(id, waiter, None);
        }
    }

    fn propose(&mut self, id: u64, waiter: Waiter, reservation: Option<Reservation>) {
        let turns = self.proposed.entry(waiter.call.claim().clone());
        let sent = Sent {
            id,
            waiter,
            reservation,
        };
        match turns {
            Entry::Occupied(mut turns) => turns.get_mut().push_back(sent),
            Entry::Vacant(turns) => {
                turns.insert(VecDeque::new());
                self.start(sent);
            }
        }
    }

    fn start(&mut self, mut sent: Sent) {
        let claim = &sent.waiter.claim;
        let bytes = self.state.read(|state| state.forecast_claim_bytes(claim)) as usize;
        let command = Command::Claim(claim.clone());
        let flight: BoxFuture<'_, _> = match self.memory.try_reserve(bytes) {
            // An early claim must be queued at once, to share the entry of its create.
            Ok(memory) => Box::pin(in_flight(sent, memory, self.proposer.propose(command))),
            Err(_) => {
                let (memory, proposer) = (self.memory.clone(), self.proposer.clone());
                Box::pin(async move {
                    let Waiter {
                        deadline, reply, ..
                    } = &mut sent.waiter;
                    match memory.reserve(bytes, *deadline, reply.closed()).await {
                        Ok(memory) => in_flight(sent, memory, proposer.propose(command)).await,
                        Err(error) => in_flight(sent, None, Err(error.into())).await,
                    }
                })
            }
        };
        self.in_flight.push(flight);
        self.outcomes.mark_woken();
    }

    /// Handles an applied claim, and offers the tasks that it did not take to other waiters.
    fn complete(&mut self, done: InFlight) {
        let queue = done.sent.reservation.as_ref().map(|one| one.queue.clone());
        let claim = done.sent.waiter.call.claim().clone();
        let next = self.proposed.get_mut(&claim).and_then(VecDeque::pop_front);
        match next {
            Some(next) => self.start(next),
            None => drop(self.proposed.remove(&claim)),
        }
        self.respond_or_park(done);
        self.dispatch(queue);
    }

    fn respond_or_park(
        &mut self,
        InFlight {
            sent: done,
            memory,
            outcome,
        }: InFlight,
    ) {
        if let Some(reservation) = done.reservation {
            let got_none = matches!(&outcome, Ok(Outcome::Claimed(tasks)) if tasks.is_empty());
            self.reservations.end(reservation, got_none);
        }
        match outcome {
            Ok(Outcome::Claimed(tasks)) => {
                if !tasks.is_empty() {
                    self.propose_duplicates(&done.waiter.call);
                }
                let may_wait = tasks.is_empty() && done.waiter.deadline > Instant::now();
                match may_wait && self.is_leader() {
                    // Another of the claim's queues may have received a task in the meantime.
                    true => self.send_or_park(done.id, done.waiter),
                    false if may_wait => done.waiter.reject(AttemptError::NotLeader),
                    false => done.waiter.respond(tasks, memory),
                }
            }
            Ok(other) => {
                let reason = format!("unexpected outcome of a claim: {other:?}");
                done.waiter.reject(AttemptError::Unknown(reason));
            }
            Err(failure) => done.waiter.reject(failure),
        }
    }

    fn expire_waiters(&mut self) {
        let now = Instant::now();
        while let Some(waiter) = self.parked.take_expired(now) {
            waiter.respond_empty();
        }
    }

    fn reject_all(&mut self) {
        for waiter in self.parked.take_all() {
            waiter.reject(AttemptError::NotLeader);
        }
    }
}
