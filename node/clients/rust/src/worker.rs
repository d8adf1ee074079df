//! A worker claims tasks, runs a handler for each, extends the leases meanwhile and settles the tasks.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tonic::Code;

use crate::client::TaskStoreClient;
use crate::error::{CallError, Verdict};
use crate::lease::Given;
use crate::{ERROR_BYTES_MAX, v1};

/// Pause after a claim that failed for good, for example because of a refused queue name, and after a claim
/// without a wait that found nothing.
const CLAIM_REST: Duration = Duration::from_secs(1);
/// Limits the tasks of one claim; the next claim fetches more.
const CLAIM_TASKS_MAX: usize = v1::bounds::CLAIM_TASKS_MAX as usize;

#[derive(Debug, Clone)]
pub struct Worker {
    pub client: TaskStoreClient,
    pub namespace: String,
    /// The queues are tried in order.
    pub queues: Vec<String>,
    /// How many tasks run at a time.
    pub parallel: usize,
    /// 0 means each task's own lease.
    pub lease_ms: u64,
    pub wait_ms: u64,
    /// The worker's name, which is shown to people who look at tasks.
    pub name: String,
}

/// How a task failed.
#[derive(Debug, Clone, Default)]
pub struct Failure {
    pub error: String,
    /// When set, replaces the back-off before the next attempt.
    pub retry_after_ms: Option<u64>,
    /// Discards the task: no further attempt is made.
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
    /// Claims and runs tasks until `stop`, then finishes the running ones. The handler may run more than once
    /// for a task: when a lease expires, its run is dropped and the store rejects that run's effects.
    pub async fn run<H, F>(&self, handler: H, stop: impl Future<Output = ()>)
    where
        H: Fn(v1::Task) -> F + Clone + Send + 'static,
        F: Future<Output = Result<Bytes, Failure>> + Send + 'static,
    {
        let parallel = self.parallel.max(1);
        let (slots, settles) = (Semaphore::new(parallel), Semaphore::new(parallel));
        let (slots, settles) = (Arc::new(slots), Arc::new(settles));
        let (stops, stopping) = watch::channel(false);
        let mut running = JoinSet::new();
        tokio::pin!(stop);
        loop {
            let claim = async {
                // A claim waits for one free slot, then takes all free ones, so that it fetches as many tasks
                // as fit.
                let first = slots.clone().acquire_owned().await;
                let mut taken = first.expect("the semaphore is never closed");
                let free = slots.available_permits().min(CLAIM_TASKS_MAX - 1) as u32;
                if let Ok(rest) = slots.clone().try_acquire_many_owned(free) {
                    taken.merge(rest);
                }
                let sent = Instant::now();
                (sent, self.claim(taken.num_permits() as u32).await, taken)
            };
            // The slots for which no task comes are free again at the end of this round.
            let (sent, claimed, mut taken) = tokio::select! {
                claimed = claim => claimed,
                () = &mut stop => break,
            };
            match claimed {
                Ok(tasks) => {
                    if tasks.is_empty() && self.wait_ms == 0 {
                        tokio::time::sleep(CLAIM_REST).await;
                    }
                    let answered = Instant::now();
                    for task in tasks {
                        let one = OneTask {
                            client: self.client.clone(),
                            sent,
                            answered,
                            lease_ms: self.lease_ms,
                            claimed: task,
                            stopping: stopping.clone(),
                            slot: taken.split(1),
                            settles: settles.clone(),
                        };
                        running.spawn(one.run(handler.clone()));
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "a claim failed");
                    tokio::time::sleep(CLAIM_REST).await;
                }
            }
            while running.try_join_next().is_some() {}
        }
        stops.send_replace(true);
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

struct OneTask {
    client: TaskStoreClient,
    /// The lease began at some moment between `sent` and `answered`.
    sent: Instant,
    answered: Instant,
    /// The lease length that each extend asks for.
    lease_ms: u64,
    claimed: v1::ClaimedTask,
    /// Turns true once the worker stops claiming and only finishes running tasks.
    stopping: watch::Receiver<bool>,
    slot: Option<OwnedSemaphorePermit>,
    /// Bounds the tasks that have no slot any more and are not settled yet.
    settles: Arc<Semaphore>,
}

impl OneTask {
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
        work.spawn(crate::trace::attempt(task, handler));
        #[cfg(not(feature = "opentelemetry"))]
        work.spawn(handler(task));
        let length = Duration::from_millis(self.claimed.lease_ms);
        let given = Given {
            lease: lease.clone(),
            lease_ms: self.lease_ms,
            length,
            since: self.sent,
            limit: self.answered + length,
            thirds: 3,
        };
        let outcome = tokio::select! {
            outcome = work.join_next() => outcome,
            () = given.keep(&self.client) => {
                tracing::warn!(id = lease.id, "the lease was lost; the run is dropped");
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
        let place = self.settles.clone().try_acquire_owned().ok();
        let mut slot = self.slot.take();
        // The slot is free as soon as the settle is on its way. So the next claim leaves in the same write, and mostly
        // shares an entry of the log with the settle.
        let free = async {
            if place.is_some() {
                slot = None;
            }
        };
        tokio::join!(self.settle(lease, outcome), free);
        drop(slot);
    }

    /// Settles the task and retries until the store has answered: no lease expires while there is no leader,
    /// and finished work should not be repeated. A worker that is stopping gives up after one failed call.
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
                // The store would refuse this result each time, so the task fails with the reason for people to
                // read.
                outcome = Err(Failure::from(error));
                continue;
            }
            tracing::warn!(%error, id = lease.id, "a task could not be settled");
            if error.verdict() == Verdict::Final || *self.stopping.borrow() {
                return;
            }
        }
    }
}
