//! The worker loop: claims tasks, runs a handler for each while renewing its lease, and settles it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tonic::Code;

use crate::client::TaskStoreClient;
use crate::error::{CallError, RetryAction};
use crate::lease::Heartbeat;
use crate::{ERROR_BYTES_MAX, v1};

/// Delay after a failed claim, and after an empty one without long polling.
const CLAIM_RETRY_DELAY: Duration = Duration::from_secs(1);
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
    /// Processes tasks until `stop` resolves, and then waits for the running ones. Delivery is at-least-once: if a lease
    /// is lost, the handler's future is dropped and the task may run again.
    pub async fn run<H, F>(&self, handler: H, stop: impl Future<Output = ()>)
    where
        H: Fn(v1::Task) -> F + Clone + Send + 'static,
        F: Future<Output = Result<Bytes, Failure>> + Send + 'static,
    {
        let parallel = self.parallel.max(1);
        let (slots, settles) = (Semaphore::new(parallel), Semaphore::new(parallel));
        let (slots, settles) = (Arc::new(slots), Arc::new(settles));
        let (stopping_sender, stopping) = watch::channel(false);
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
                let sent = Instant::now();
                (sent, self.claim(taken.num_permits() as u32).await, taken)
            };
            // Unused slots are returned at the end of this iteration.
            let (sent, claimed, mut taken) = tokio::select! {
                claimed = claim => claimed,
                () = &mut stop => break,
            };
            match claimed {
                Ok(tasks) => {
                    if tasks.is_empty() && self.wait_ms == 0 {
                        tokio::time::sleep(CLAIM_RETRY_DELAY).await;
                    }
                    let received = Instant::now();
                    for task in tasks {
                        let attempt = Attempt {
                            client: self.client.clone(),
                            sent,
                            received,
                            lease_ms: self.lease_ms,
                            claimed: task,
                            stopping: stopping.clone(),
                            slot: taken.split(1),
                            settles: settles.clone(),
                        };
                        running.spawn(attempt.run(handler.clone()));
                    }
                }
                Err(error) => {
                    tracing::warn!(target: LOG_TARGET, %error, "failed to claim tasks");
                    tokio::time::sleep(CLAIM_RETRY_DELAY).await;
                }
            }
            while running.try_join_next().is_some() {}
        }
        stopping_sender.send_replace(true);
        while running.join_next().await.is_some() {}
    }

    async fn claim(&self, tasks_max: u32) -> Result<Vec<v1::ClaimedTask>, CallError> {
        let request = v1::ClaimRequest {
            namespace: self.namespace.clone(),
            queues: self.queues.clone(),
            tasks_max,
            wait_ms: self.wait_ms,
            lease_ms: self.lease_ms,
            worker: self.name.clone(),
            ..v1::ClaimRequest::default()
        };
        Ok(self.client.claim(request).await?.tasks)
    }
}

struct Attempt {
    client: TaskStoreClient,
    /// The lease started at some point between `sent` and `received`.
    sent: Instant,
    received: Instant,
    /// The duration that each extend requests.
    lease_ms: u64,
    claimed: v1::ClaimedTask,
    /// True during graceful shutdown.
    stopping: watch::Receiver<bool>,
    slot: Option<OwnedSemaphorePermit>,
    /// Limits the tasks that have freed their slot but are not settled yet.
    settles: Arc<Semaphore>,
}

impl Attempt {
    async fn run<H, F>(mut self, handler: H)
    where
        H: Fn(v1::Task) -> F + Send + 'static,
        F: Future<Output = Result<Bytes, Failure>> + Send + 'static,
    {
        let task = self.claimed.task.clone().unwrap_or_default();
        let lease = v1::Lease {
            namespace: task.namespace.clone(),
            id: task.id.clone(),
            lease_token: self.claimed.lease_token,
            ..Default::default()
        };
        let mut work = JoinSet::new();
        #[cfg(feature = "opentelemetry")]
        work.spawn(crate::trace::instrument(task, handler));
        #[cfg(not(feature = "opentelemetry"))]
        work.spawn(handler(task));
        let duration = Duration::from_millis(self.claimed.lease_ms);
        let heartbeat = Heartbeat {
            lease: lease.clone(),
            lease_ms: self.lease_ms,
            duration,
            renewed_at: self.sent,
            deadline: self.received + duration,
            deadline_thirds: 3,
        };
        let outcome = tokio::select! {
            outcome = work.join_next() => outcome,
            () = heartbeat.run(&self.client) => {
                tracing::warn!(target: LOG_TARGET, id = lease.id, "lease lost; cancelling the handler");
                return;
            }
        };
        let outcome = match outcome {
            Some(Ok(outcome)) => outcome,
            Some(Err(_)) | None => Err(Failure {
                error: "the handler panicked".to_owned(),
                ..Failure::default()
            }),
        };
        let settle_permit = self.settles.clone().try_acquire_owned().ok();
        let mut slot = self.slot.take();
        // Free the slot as soon as the settle is queued, so that the next claim shares its write, and usually its log
        // entry.
        let free = async {
            if settle_permit.is_some() {
                slot = None;
            }
        };
        tokio::join!(self.settle(lease, outcome), free);
        drop(slot);
    }

    /// Retries past the call deadline, because lease timers pause while there is no leader and finished work should not
    /// be repeated. During shutdown, stops after one failed call.
    async fn settle(&self, lease: v1::Lease, mut outcome: Result<Bytes, Failure>) {
        loop {
            let settled = match &outcome {
                Ok(result) => {
                    let request = v1::CompleteRequest {
                        lease: Some(lease.clone()),
                        result: result.clone(),
                    };
                    self.client.complete(request).await
                }
                Err(failure) => {
                    let end = failure.error.floor_char_boundary(ERROR_BYTES_MAX);
                    let request = v1::FailRequest {
                        lease: Some(lease.clone()),
                        error: failure.error[..end].to_owned(),
                        retry_after_ms: failure.retry_after_ms,
                        discard: failure.discard,
                    };
                    self.client.fail(request).await
                }
            };
            let Err(error) = settled else { return };
            if outcome.is_ok() && error.code == Code::InvalidArgument {
                // The store will never accept this result, so fail the attempt with the reason.
                outcome = Err(Failure::from(error));
                continue;
            }
            tracing::warn!(target: LOG_TARGET, %error, id = lease.id, "failed to settle task");
            if error.retry_action() == RetryAction::Stop || *self.stopping.borrow() {
                return;
            }
        }
    }
}
