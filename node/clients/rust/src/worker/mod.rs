//! The worker loop: claims tasks, runs a handler for each while renewing its lease, and settles it.

mod attempt;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use self::attempt::{Attempt, lease_of};
use crate::client::{TaskStoreClient, ensure_id};
use crate::error::CallError;
use crate::v1;

/// Delay after a failed claim, and after an empty one without long polling.
const CLAIM_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Deadline of each call that releases the tasks of an interrupted claim, so that an outage barely delays shutdown.
const RELEASE_DEADLINE: Duration = Duration::from_secs(5);
const CLAIM_TASKS_MAX: usize = v1::bounds::CLAIM_TASKS_MAX as usize;
/// Log filters use the crate name that applications depend on.
const LOG_TARGET: &str = "taskstore_api::worker";

/// Processes the tasks of one or more queues.
#[derive(Debug, Clone)]
pub struct Worker {
    pub client: TaskStoreClient,
    pub namespace: String,
    /// Queues to claim from, tried in order.
    pub queues: Vec<String>,
    /// Concurrency: the maximum number of handlers that run at once.
    pub parallel: usize,
    /// Lease duration; 0 means each task's own.
    pub lease_ms: u64,
    /// Long-poll timeout of each claim.
    pub wait_ms: u64,
    /// Worker name, shown on the tasks that it runs.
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
#[derive(Debug, Clone, Default)]
pub struct Failure {
    pub error: String,
    /// Delay before the next attempt, overriding the queue's backoff.
    pub retry_after_ms: Option<u64>,
    /// Dead-letters the task instead of retrying it.
    pub discard: bool,
}

impl<E: std::error::Error> From<E> for Failure {
    fn from(error: E) -> Failure {
        Failure {
            error: error.to_string(),
            ..Failure::default()
        }
    }
}

impl Worker {
    /// Processes tasks until `stop` resolves, and then waits for the running ones. Delivery is at-least-once: if a
    /// lease is lost, the handler's future is dropped and the task may run again.
    pub async fn run<H, F>(&self, handler: H, stop: impl Future<Output = ()>)
    where
        H: Fn(v1::Task) -> F + Clone + Send + 'static,
        F: Future<Output = Result<Bytes, Failure>> + Send + 'static,
    {
        let handler = move |task| {
            let work = handler(task);
            async { work.await.map(Outcome::Complete) }
        };
        let phase = watch::Sender::new(Phase::Running);
        let (running, _) = self.claim_until(stop, handler, &phase).await;
        join(running).await;
    }

    /// Like [`run`](Self::run), but a handler can release its task, and shutdown has a time limit. Handlers still
    /// running `grace` after `stop` are dropped. Their tasks are released, as are those of a claim in flight.
    pub async fn serve<H, F>(&self, handler: H, stop: impl Future<Output = ()>, grace: Duration)
    where
        H: Fn(v1::Task) -> F + Clone + Send + 'static,
        F: Future<Output = Result<Outcome, Failure>> + Send + 'static,
    {
        let phase = watch::Sender::new(Phase::Running);
        let (running, open_claim) = self.claim_until(stop, handler, &phase).await;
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
    ) -> (JoinSet<()>, Option<v1::ClaimRequest>)
    where
        H: Fn(v1::Task) -> F + Clone + Send + 'static,
        F: Future<Output = Result<Outcome, Failure>> + Send + 'static,
    {
        let parallel = self.parallel.max(1);
        let (slots, settles) = (Semaphore::new(parallel), Semaphore::new(parallel));
        let (slots, settles) = (Arc::new(slots), Arc::new(settles));
        let mut open_claim = None;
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
                let request =
                    open_claim.get_or_insert_with(|| self.new_claim(taken.num_permits() as u32));
                let sent = Instant::now();
                (sent, self.client.claim(request.clone()).await, taken)
            };
            // Unused slots are returned at the end of this iteration.
            let (sent, claimed, mut taken) = tokio::select! {
                claimed = claim => claimed,
                () = &mut stop => break,
            };
            match claimed {
                Ok(v1::ClaimResponse { tasks }) => {
                    open_claim = None;
                    if tasks.is_empty() && self.wait_ms == 0 {
                        sleep(CLAIM_RETRY_DELAY).await;
                    }
                    let received = Instant::now();
                    for task in tasks {
                        let attempt = Attempt {
                            client: self.client.clone(),
                            sent,
                            received,
                            lease_ms: self.lease_ms,
                            claimed: task,
                            phase: phase.subscribe(),
                            slot: taken.split(1),
                            settles: settles.clone(),
                        };
                        running.spawn(attempt.run(handler.clone()));
                    }
                }
                Err(error) => {
                    tracing::warn!(target: LOG_TARGET, %error, "failed to claim tasks");
                    sleep(CLAIM_RETRY_DELAY).await;
                }
            }
            while running.try_join_next().is_some() {}
        }
        phase.send_replace(Phase::Stopping);
        (running, open_claim)
    }

    fn new_claim(&self, tasks_max: u32) -> v1::ClaimRequest {
        let mut request = v1::ClaimRequest {
            namespace: self.namespace.clone(),
            queues: self.queues.clone(),
            tasks_max,
            wait_ms: self.wait_ms,
            lease_ms: self.lease_ms,
            worker: self.name.clone(),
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

/// Waits for all attempts. Unlike `join_all`, it does not resume their panics.
async fn join(mut running: JoinSet<()>) {
    while running.join_next().await.is_some() {}
}
