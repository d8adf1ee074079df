//! The worker loop: claims tasks, runs a handler for each while renewing its lease, and settles it.

mod attempt;
mod context;
mod health;
mod lease_check;
mod pauses;
mod renewal;
mod router;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use self::attempt::{Attempt, lease_of};
pub use self::context::{Busy, Context};
use self::health::ClaimStatus;
pub use self::health::Health;
use self::lease_check::LeaseChecker;
use self::pauses::GroupPauses;
pub use self::router::Router;
use crate::client::{TaskStoreClient, ensure_id};
use crate::error::{CallError, with_causes};
use crate::v1;

/// Delay after a failed claim, and after an empty one without long polling.
const CLAIM_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Deadline of each call that releases the tasks of an interrupted claim, so that an outage barely delays shutdown.
const RELEASE_DEADLINE: Duration = Duration::from_secs(5);
/// The store responds to a claim within this time after its long poll.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
const CLAIM_TASKS_MAX: usize = v1::bounds::CLAIM_TASKS_MAX as usize;
/// Log filters use the crate name that applications depend on.
const LOG_TARGET: &str = "taskstore_api::worker";

/// Processes the tasks of one or more queues.
#[derive(Debug, Clone)]
pub struct Worker {
    pub client: TaskStoreClient,
    pub namespace: String,
    /// Queues to claim from, tried in order. At most 128.
    pub queues: Vec<String>,
    /// Concurrency: the maximum number of handlers that run at once.
    pub parallel: usize,
    /// Lease duration; 0 means each task's own.
    pub lease_ms: u64,
    /// Long-poll timeout of each claim.
    pub wait_ms: u64,
    /// Worker name, shown on the tasks that it runs. It should differ between processes, so that the store can isolate
    /// a task that crashes them. Empty means the host name with a random suffix.
    pub name: String,
}

/// How a handler of [`Worker::serve`] ends an attempt, unless it fails.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// Completes the task with this result.
    Complete(Bytes),
    /// Returns the task to its queue after this delay, without using an attempt.
    Release(Duration),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Running,
    Stopping,
    GraceOver,
}

/// A handler's error, which fails the attempt.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Failure {
    pub error: String,
    /// Delay before the next attempt, overriding the queue's backoff.
    pub retry_after_ms: Option<u64>,
    /// Dead-letters the task instead of retrying it.
    pub discard: bool,
}

impl Failure {
    /// Returns a failure that is retried with the queue's backoff.
    pub fn new(error: impl Into<String>) -> Failure {
        Failure {
            error: error.into(),
            ..Failure::default()
        }
    }
}

impl<E: std::error::Error> From<E> for Failure {
    fn from(error: E) -> Failure {
        Failure::new(with_causes(error.to_string(), &error))
    }
}

impl Worker {
    /// Returns a worker that runs one task at a time, and has no queues yet.
    pub fn new(client: TaskStoreClient, namespace: impl Into<String>) -> Worker {
        Worker {
            client,
            namespace: namespace.into(),
            queues: Vec::new(),
            parallel: 1,
            lease_ms: 0,
            wait_ms: 10_000,
            name: String::new(),
        }
    }

    /// Like [`serve`](Self::serve), with a handler for each queue and kind. Returns a health check, and the future that
    /// runs the worker. If `queues` is empty, it serves those of the router.
    ///
    /// Panics if a typed queue is in another namespace, or unless there are 1 to 128 queues.
    pub fn dispatch(
        mut self,
        router: Router,
        stop: impl Future<Output = ()>,
        grace: Duration,
    ) -> (Health, impl Future<Output = ()>) {
        for namespace in &router.namespaces {
            assert_eq!(
                *namespace, self.namespace,
                "a queue must be in its worker's namespace"
            );
        }
        if self.queues.is_empty() {
            self.queues.clone_from(&router.queues);
        }
        let (count, max) = (self.queues.len(), v1::bounds::CLAIM_QUEUES_MAX);
        assert!(
            (1..=max).contains(&count),
            "a worker must have 1 to {max} queues, got {count}"
        );
        let router = Arc::new(router);
        let handler = move |context| router.handle(context);
        let status = watch::Sender::default();
        let health = Health(status.subscribe());
        let work = async move { self.serve_with_status(handler, stop, grace, status).await };
        (health, work)
    }

    /// Processes tasks until `stop` resolves, and then waits for the running ones. Delivery is at-least-once: if a
    /// lease is lost, the handler's future is dropped and the task may run again.
    pub async fn run<H, F>(&self, handler: H, stop: impl Future<Output = ()>)
    where
        H: Fn(v1::Task) -> F + Clone + Send + 'static,
        F: Future<Output = Result<Bytes, Failure>> + Send + 'static,
    {
        let handler = move |context: Context| {
            let work = handler(context.task);
            async { work.await.map(Outcome::Complete) }
        };
        let phase = watch::Sender::new(Phase::Running);
        let status = watch::Sender::default();
        let (running, _) = self.claim_until(stop, handler, &phase, status).await;
        join(running).await;
    }

    /// Like [`run`](Self::run), but a handler can release its task, and shutdown has a time limit. Handlers still
    /// running `grace` after `stop` are dropped. Their tasks are released, as are those of a claim in flight.
    pub async fn serve<H, F>(&self, handler: H, stop: impl Future<Output = ()>, grace: Duration)
    where
        H: Fn(v1::Task) -> F + Clone + Send + 'static,
        F: Future<Output = Result<Outcome, Failure>> + Send + 'static,
    {
        let handler = move |context: Context| handler(context.task);
        let status = watch::Sender::default();
        self.serve_with_status(handler, stop, grace, status).await;
    }

    async fn serve_with_status<H, F>(
        &self,
        handler: H,
        stop: impl Future<Output = ()>,
        grace: Duration,
        status: watch::Sender<ClaimStatus>,
    ) where
        H: Fn(Context) -> F + Clone + Send + 'static,
        F: Future<Output = Result<Outcome, Failure>> + Send + 'static,
    {
        let phase = watch::Sender::new(Phase::Running);
        let (running, open_claim) = self.claim_until(stop, handler, &phase, status).await;
        let mut done = pin!(async {
            let (released, ()) = tokio::join!(self.release_claimed(open_claim), join(running));
            if let Err(error) = released {
                tracing::warn!(target: LOG_TARGET, %error, "failed to release the tasks of the last claim");
            }
        });
        if timeout(grace, &mut done).await.is_err() {
            phase.send_replace(Phase::GraceOver);
            done.await;
        }
    }

    /// Claims and starts tasks. Returns the running attempts, and the last claim if it has no response.
    async fn claim_until<H, F>(
        &self,
        stop: impl Future<Output = ()>,
        handler: H,
        phase: &watch::Sender<Phase>,
        status: watch::Sender<ClaimStatus>,
    ) -> (JoinSet<()>, Option<v1::ClaimRequest>)
    where
        H: Fn(Context) -> F + Clone + Send + 'static,
        F: Future<Output = Result<Outcome, Failure>> + Send + 'static,
    {
        let parallel = self.parallel.max(1);
        let (slots, settles) = (Semaphore::new(parallel), Semaphore::new(parallel));
        let (slots, settles) = (Arc::new(slots), Arc::new(settles));
        let checker = LeaseChecker::start(self.client.clone(), self.namespace.clone());
        let checker = Arc::new(checker);
        let name = match self.name.is_empty() {
            true => unique_name(),
            false => self.name.clone(),
        };
        let pauses = GroupPauses::default();
        let (mut open_claim, mut first_sent) = (None, None);
        let mut running = JoinSet::new();
        tokio::pin!(stop);
        loop {
            let claim = async {
                // Wait for one free slot, then take all free ones, so that one claim fills them.
                let first = slots.clone().acquire_owned().await;
                let mut taken = first.expect("the semaphore is never closed");
                let free = slots.available_permits().min(CLAIM_TASKS_MAX - 1) as u32;
                if let Ok(rest) = slots.clone().try_acquire_many_owned(free) {
                    taken.merge(rest);
                }
                // Repeating a failed claim with its id recovers the tasks of a lost response.
                let new_claim = || self.new_claim(&name, taken.num_permits() as u32);
                let mut request = open_claim.get_or_insert_with(new_claim).clone();
                let sent = Instant::now();
                if *status.borrow() == ClaimStatus::Succeeded {
                    let wait =
                        Duration::from_millis(self.wait_ms.min(v1::bounds::CLAIM_WAIT_MS_MAX));
                    status.send_replace(ClaimStatus::Due(sent + wait + RESPONSE_TIMEOUT));
                } else if !status.is_closed() {
                    // The health check should not have to wait for a long poll.
                    request.wait_ms = 0;
                }
                (sent, self.client.claim(request).await, taken)
            };
            // Unused slots are returned at the end of this iteration.
            let (sent, claimed, mut taken) = tokio::select! {
                claimed = claim => claimed,
                () = &mut stop => break,
            };
            let claimed_at = *first_sent.get_or_insert(sent);
            match claimed {
                Ok(v1::ClaimResponse { tasks }) => {
                    (open_claim, first_sent) = (None, None);
                    status.send_replace(ClaimStatus::Succeeded);
                    if tasks.is_empty() && self.wait_ms == 0 {
                        sleep(CLAIM_RETRY_DELAY).await;
                    }
                    let received = Instant::now();
                    for task in tasks {
                        let is_paused = |task| pauses.holds(task, claimed_at);
                        let is_held = task.task.as_ref().is_some_and(is_paused);
                        let attempt = Attempt {
                            client: self.client.clone(),
                            sent,
                            received,
                            lease_ms: self.lease_ms,
                            claimed: task,
                            phase: phase.subscribe(),
                            slot: taken.split(1),
                            settles: settles.clone(),
                            checker: checker.clone(),
                            pauses: pauses.clone(),
                        };
                        match is_held {
                            true => running.spawn(
                                attempt.run(|_| async { Ok(Outcome::Release(Duration::ZERO)) }),
                            ),
                            false => running.spawn(attempt.run(handler.clone())),
                        };
                    }
                }
                Err(error) => {
                    status.send_replace(ClaimStatus::Failed);
                    tracing::warn!(target: LOG_TARGET, %error, "failed to claim tasks");
                    sleep(CLAIM_RETRY_DELAY).await;
                }
            }
            while running.try_join_next().is_some() {}
        }
        phase.send_replace(Phase::Stopping);
        (running, open_claim)
    }

    fn new_claim(&self, name: &str, max_tasks: u32) -> v1::ClaimRequest {
        let mut request = v1::ClaimRequest {
            namespace: self.namespace.clone(),
            queues: self.queues.clone(),
            max_tasks,
            wait_ms: self.wait_ms,
            lease_ms: self.lease_ms,
            worker: name.to_owned(),
            ..v1::ClaimRequest::default()
        };
        ensure_id(&mut request.claim_id);
        request
    }

    /// Releases the tasks that an interrupted claim may have leased. Repeating the claim returns them.
    async fn release_claimed(&self, claim: Option<v1::ClaimRequest>) -> Result<(), CallError> {
        let Some(claim) = claim else { return Ok(()) };
        let client = self.client.clone().with_deadline(RELEASE_DEADLINE);
        let claimed = client
            .claim(v1::ClaimRequest {
                wait_ms: 0,
                ..claim
            })
            .await?;
        let release = |claimed| {
            let request = v1::ReleaseRequest {
                lease: Some(lease_of(claimed)),
                delay_ms: 0,
                ..Default::default()
            };
            v1::Settle {
                action: Some(v1::settle::Action::Release(request)),
            }
        };
        let settles: Vec<_> = claimed.tasks.iter().map(release).collect();
        if !settles.is_empty() {
            client
                .settle_batch(v1::SettleBatchRequest { settles })
                .await?;
        }
        Ok(())
    }
}

/// A process id would not do: it is the same in every container.
fn unique_name() -> String {
    let suffix = format!("-{:08x}", host::random_uuid().as_fields().0);
    let mut name = std::env::var("HOSTNAME").unwrap_or_else(|_| "worker".to_owned());
    name.truncate(name.floor_char_boundary(v1::bounds::CLAIM_WORKER_BYTES_MAX - suffix.len()));
    name + &suffix
}

/// Waits for all attempts. Unlike `join_all`, it does not resume their panics.
async fn join(mut running: JoinSet<()>) {
    while running.join_next().await.is_some() {}
}
