//! Claims that wait for tasks. An idle long poll writes nothing to the log: its claim is parked in memory,
//! and proposed only when one of its queues has an available task.
//!
//! ```text
//! claim ─▶ parked ──available──▶ in flight ──tasks──▶ answered
//!            ▲                      │ empty, time left      │ caller gone
//!            └──────────────────────┘                       └─▶ release proposed
//! ```
//!
//! A create tells which queues are about to get tasks. Claims that wait for them are proposed right behind it, so that
//! one entry creates the task and gives it away. A claim that lands before the create, or behind one that was refused,
//! is parked again.
//!
//! One task owns all waiters. A queue's available tasks are promised to claims in flight, so that a thousand
//! waiters for one new task cost one entry. When this member stops leading, it answers all waiters at once.
//!
//! Tasks travel to their caller in a `Granted`. If it is dropped on the way, the tasks are released, unless another
//! call with the same claim id delivers them. An answer that gets lost between two members after the leader has sent
//! it is not noticed, and its leases expire.

mod coming;
mod granted;
mod parked;
mod promises;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::sync::{mpsc, oneshot};

pub use self::granted::Granted;
use self::granted::{Call, Calls, ClaimKey};
use self::parked::Parked;
use self::promises::{Promise, Promises};
use super::proposer::{Proposer, overloaded};
use super::request::Error;
use super::{Miss, writes};
use limits::WAITERS_MAX;
use raft::consensus::{Consensus, Role};
use state::commands::{Claim, Claimed, Command, Outcome};
use state::model::Name;
use storage::store::Store;

/// How often waiters whose callers are gone are removed, and queues trusted again whose expected tasks did not come.
const SWEEP_EVERY: Duration = Duration::from_secs(1);

type Answer = Result<Granted, Miss>;
type QueueKey = (Name, Name);

/// A claim that waits for its answer.
struct Waiter {
    claim: Claim,
    deadline: Instant,
    reply: oneshot::Sender<Answer>,
    call: Call,
}

/// Accepts claims for the task that owns all waiters.
#[derive(Clone)]
pub struct Claims {
    door: mpsc::Sender<Waiter>,
    coming: mpsc::Sender<(QueueKey, u64)>,
    parked: Arc<AtomicU64>,
    calls: Arc<Calls>,
}

impl Claims {
    pub fn start(consensus: Consensus, state: Arc<Store>, proposer: Proposer) -> Claims {
        let (door, arriving) = mpsc::channel(WAITERS_MAX);
        let (coming, expected) = mpsc::channel(WAITERS_MAX);
        let calls = Arc::new(Calls::new(proposer.clone()));
        let room = Room {
            consensus,
            state,
            proposer,
            parked: Parked::default(),
            promises: Promises::default(),
            in_flight: FuturesUnordered::new(),
            proposed: HashMap::new(),
            next_id: 0,
            parked_count: Arc::default(),
        };
        let parked = room.parked_count.clone();
        tokio::spawn(room.run(arriving, expected));
        Claims {
            door,
            coming,
            parked,
            calls,
        }
    }

    /// Returns the number of claims that are parked now.
    pub fn parked(&self) -> u64 {
        self.parked.load(Ordering::Relaxed)
    }

    /// Tells waiting claims of the tasks that a command will create. The command was just proposed.
    pub(super) fn expect(&self, command: &Command) {
        if self.parked() == 0 {
            return;
        }
        for tasks in coming::brought_by(command) {
            // If the channel is full, the claims are proposed once the tasks are there.
            let _ = self.coming.try_send(tasks);
        }
    }

    /// Accepts a claim that waits until `deadline` at most. Fails if too many claims wait.
    pub(super) fn enter(
        &self,
        claim: Claim,
        deadline: Instant,
    ) -> Result<oneshot::Receiver<Answer>, Error> {
        let place = self.door.try_reserve().map_err(|_| room_full())?;
        let (reply, answer) = oneshot::channel();
        let call = self.calls.begin(&claim);
        place.send(Waiter {
            claim,
            deadline,
            reply,
            call,
        });
        Ok(answer)
    }
}

fn room_full() -> Error {
    overloaded(WAITERS_MAX, "waiting claims")
}

impl Waiter {
    fn answer(self, tasks: Vec<Claimed>, committed: bool) {
        // If the caller is gone, the answer is dropped here, which releases the tasks.
        let granted = Granted::new(tasks, committed, self.call);
        let _ = self.reply.send(Ok(granted));
    }

    fn turn_away(self, miss: Miss) {
        let _ = self.reply.send(Err(miss));
    }
}

struct InFlight {
    id: u64,
    waiter: Waiter,
    promise: Option<Promise>,
    outcome: Result<Outcome, Miss>,
}

struct Room {
    consensus: Consensus,
    state: Arc<Store>,
    proposer: Proposer,
    parked: Parked,
    promises: Promises,
    in_flight: FuturesUnordered<BoxFuture<'static, InFlight>>,
    /// The number of entries in flight for each claim id.
    proposed: HashMap<ClaimKey, u32>,
    next_id: u64,
    parked_count: Arc<AtomicU64>,
}

impl Room {
    async fn run(
        mut self,
        mut arriving: mpsc::Receiver<Waiter>,
        mut expected: mpsc::Receiver<(QueueKey, u64)>,
    ) {
        let mut role = self.consensus.watch_role();
        let state = self.state.clone();
        let mut sweep = tokio::time::interval(SWEEP_EVERY);
        loop {
            let next_deadline = self.parked.next_deadline();
            tokio::select! {
                waiter = arriving.recv() => {
                    let Some(waiter) = waiter else { return };
                    self.admit(waiter);
                    while let Ok(waiter) = arriving.try_recv() {
                        self.admit(waiter);
                    }
                }
                Some((queue, tasks)) = expected.recv() => self.send_early(&queue, tasks),
                Some(done) = self.in_flight.next(), if !self.in_flight.is_empty() => {
                    self.land(done);
                    // The claims of one entry are answered together.
                    while let Some(Some(done)) = self.in_flight.next().now_or_never() {
                        self.land(done);
                    }
                }
                gained = state.next_gained() => self.dispatch(gained),
                changed = role.changed() => {
                    if changed.is_err() { return }
                    if !self.leads() {
                        self.turn_all_away();
                    }
                }
                _ = sleep_until(next_deadline), if next_deadline.is_some() => self.answer_late(),
                _ = sweep.tick() => {
                    self.parked.sweep();
                    self.promises.trust_again();
                }
            }
            self.parked_count
                .store(self.parked.count() as u64, Ordering::Relaxed);
        }
    }

    /// Gives a repeated claim the tasks that it already holds. A new claim takes available tasks or is
    /// parked.
    fn admit(&mut self, waiter: Waiter) {
        if !self.leads() {
            return waiter.turn_away(Miss::NotHere);
        }
        let id = self.next_id;
        self.next_id += 1;
        let claim = &waiter.claim;
        let held = self
            .state
            .read(|state| state.holds_claim(&claim.namespace, &claim.claim_id));
        // The log keeps the order, so this claim gets the same tasks as the one before it.
        if held || self.proposed.contains_key(waiter.call.claim()) {
            self.launch(id, waiter, None);
            return;
        }
        self.send_or_park(id, waiter);
    }

    /// Proposes a claim if one of its queues has a task for it. Otherwise the claim waits for one, if it may.
    fn send_or_park(&mut self, id: u64, waiter: Waiter) {
        let claim = &waiter.claim;
        let ready = claim.queues.iter().find_map(|queue| {
            let key = (claim.namespace.clone(), queue.clone());
            let tasks = self.unpromised(&key);
            (tasks > 0).then_some((tasks, key))
        });
        if let Some((tasks, queue)) = ready {
            self.send(id, waiter, queue, (tasks, false));
        } else if waiter.deadline <= Instant::now() {
            waiter.answer(Vec::new(), false);
        } else if self.parked.count() >= WAITERS_MAX {
            waiter.turn_away(Miss::Final(room_full()));
        } else {
            self.parked.insert(id, waiter);
        }
    }

    fn leads(&self) -> bool {
        matches!(self.consensus.role(), Role::Leads { .. })
    }

    /// Returns how many available tasks of a queue are not promised to claims in flight.
    fn unpromised(&self, key: &QueueKey) -> u64 {
        let available = self.state.read(|state| state.available(&key.0, &key.1));
        self.promises.left(key, available)
    }

    /// Proposes the claims that have waited longest for these queues, as far as there are tasks for them.
    fn dispatch(&mut self, queues: impl IntoIterator<Item = QueueKey>) {
        for key in queues {
            while let tasks @ 1.. = self.unpromised(&key)
                && let Some((id, waiter)) = self.parked.take_first(&key)
            {
                self.send(id, waiter, key.clone(), (tasks, false));
            }
        }
    }

    /// Proposes the claims that have waited longest for a queue behind a command that will create tasks in it.
    fn send_early(&mut self, queue: &QueueKey, mut tasks: u64) {
        while tasks > 0
            && self.promises.may_be_early(queue)
            && let Some((id, waiter)) = self.parked.take_first(queue)
        {
            tasks -= self.send(id, waiter, queue.clone(), (tasks, true));
        }
    }

    /// Proposes a claim for a queue with this number of tasks, which may still be on their way. Returns how many are promised
    /// to it.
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
            waiter.answer(Vec::new(), false);
            return 0;
        }
        let tasks = tasks.min(u64::from(waiter.claim.tasks_max));
        let promise = self.promises.make(queue, tasks, is_early);
        self.launch(id, waiter, Some(promise));
        tasks
    }

    /// Proposes the parked claims with the same id as a call that got tasks. They get the same ones.
    fn launch_others(&mut self, call: &Call) {
        if call.is_only() {
            return;
        }
        for (id, waiter) in self.parked.take_same(call.claim()) {
            self.launch(id, waiter, None);
        }
    }

    fn launch(&mut self, id: u64, waiter: Waiter, promise: Option<Promise>) {
        let proposed = self.proposer.propose(Command::Claim(waiter.claim.clone()));
        let claim = waiter.call.claim().clone();
        *self.proposed.entry(claim).or_default() += 1;
        let flight = Box::pin(async move {
            let outcome = match proposed {
                Ok(outcome) => writes::answer(outcome.await),
                Err(error) => Err(Miss::Final(error)),
            };
            InFlight {
                id,
                waiter,
                promise,
                outcome,
            }
        });
        self.in_flight.push(flight);
    }

    /// Answers a claim whose entry is applied, and lets others have what it did not take.
    fn land(&mut self, done: InFlight) {
        let queue = done.promise.as_ref().map(|promise| promise.queue.clone());
        self.settle_flight(done);
        self.dispatch(queue);
    }

    fn settle_flight(&mut self, done: InFlight) {
        if let Some(proposed) = self.proposed.get_mut(done.waiter.call.claim()) {
            *proposed -= 1;
            if *proposed == 0 {
                self.proposed.remove(done.waiter.call.claim());
            }
        }
        if let Some(promise) = done.promise {
            let got_none = matches!(&done.outcome, Ok(Outcome::Claimed(tasks)) if tasks.is_empty());
            self.promises.end(promise, got_none);
        }
        match done.outcome {
            Ok(Outcome::Claimed(tasks)) => {
                if !tasks.is_empty() {
                    self.launch_others(&done.waiter.call);
                }
                let may_wait = tasks.is_empty() && done.waiter.deadline > Instant::now();
                match may_wait && self.leads() {
                    // Another queue of the claim may have got a task meanwhile.
                    true => self.send_or_park(done.id, done.waiter),
                    false if may_wait => done.waiter.turn_away(Miss::NotHere),
                    false => done.waiter.answer(tasks, true),
                }
            }
            Ok(other) => {
                let reason = format!("unexpected outcome of a claim: {other:?}");
                done.waiter.turn_away(Miss::Unknown(reason));
            }
            Err(miss) => done.waiter.turn_away(miss),
        }
    }

    fn answer_late(&mut self) {
        let now = Instant::now();
        while let Some(waiter) = self.parked.take_late(now) {
            waiter.answer(Vec::new(), false);
        }
    }

    fn turn_all_away(&mut self) {
        for waiter in self.parked.take_all() {
            waiter.turn_away(Miss::NotHere);
        }
    }
}

async fn sleep_until(deadline: Option<Instant>) {
    if let Some(deadline) = deadline {
        tokio::time::sleep_until(deadline.into()).await;
    }
}
