//! One attempt at a claimed task: runs the handler while renewing the lease, and then settles the task.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, timeout};
use tonic::Code;

use super::context::{AttemptState, ReleaseReason};
use super::lease_check::LeaseChecker;
use super::pauses::GroupPauses;
use super::renewal::{Interruption, Renewal};
use super::{Context, Failure, LOG_TARGET, Outcome, Phase};
use crate::client::TaskStoreClient;
use crate::error::RetryAction;
use crate::lease::Heartbeat;
use crate::records::transaction::ms;
use crate::{ERROR_BYTES_MAX, v1};

/// How long after the grace period a handler has to reach an await point, where it is dropped.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(2);
/// The error that the store records for a timeout.
const TIMED_OUT: &str = "the attempt timed out";

pub(super) struct Attempt {
    pub client: TaskStoreClient,
    /// The lease started at some point between `sent` and `received`.
    pub sent: Instant,
    pub received: Instant,
    /// The duration that each extend requests.
    pub lease_ms: u64,
    pub claimed: v1::ClaimedTask,
    pub phase: watch::Receiver<Phase>,
    pub slot: Option<OwnedSemaphorePermit>,
    /// Limits the tasks that have freed their slot but are not settled yet.
    pub settles: Arc<Semaphore>,
    pub checker: Arc<LeaseChecker>,
    pub pauses: GroupPauses,
}

/// The fields that identify an attempt in the log.
struct AttemptLog {
    queue: String,
    kind: String,
    id: String,
    attempt: u32,
}

impl AttemptLog {
    fn warn(&self, message: &str, error: Option<&str>) {
        tracing::warn!(target: LOG_TARGET, queue = self.queue, kind = self.kind, id = self.id, attempt = self.attempt,
            error, "{message}");
    }

    fn failed(&self, error: &str) {
        self.warn("task failed", Some(error));
    }
}

impl Attempt {
    pub async fn run<H, F>(mut self, handler: H)
    where
        H: Fn(Context) -> F + Send + 'static,
        F: Future<Output = Result<Outcome, Failure>> + Send + 'static,
    {
        let lease = lease_of(&self.claimed);
        let task = self.claimed.task.take().unwrap_or_default();
        let log = AttemptLog {
            queue: task.queue.clone(),
            kind: task.kind.clone(),
            id: task.id.clone(),
            attempt: task.attempts,
        };
        let group = task.group.clone();
        let duration = Duration::from_millis(self.claimed.lease_ms);
        let full_lease = Duration::from_millis(match self.lease_ms {
            0 => task.lease_ms,
            requested => requested,
        });
        // A repeated claim returns what is left of the lease, which shows how much of the timeout has passed.
        let first_lease = full_lease.min(Duration::from_millis(task.timeout_ms));
        let context = Context::new(task, first_lease.saturating_sub(duration));
        let state = context.state.clone();
        let mut work = JoinSet::new();
        // The handler is called inside the spawned task, which also catches a panic before it returns its future.
        #[cfg(feature = "opentelemetry")]
        work.spawn(async move {
            let Context { task, state } = context;
            crate::trace::instrument(task, move |task| handler(Context { task, state })).await
        });
        #[cfg(not(feature = "opentelemetry"))]
        work.spawn(async move { handler(context).await });
        let heartbeat = Heartbeat {
            lease: lease.clone(),
            lease_ms: self.lease_ms,
            duration,
            renewed_at: self.sent,
            deadline: self.received + duration,
            deadline_thirds: 3,
        };
        let mut renewal = Renewal {
            heartbeat,
            full_lease,
            state,
            sent_progress: String::new(),
        };
        let ended = tokio::select! {
            ended = work.join_next() => ended,
            interruption = renewal.run(&self.client, &self.checker) => {
                if interruption == Interruption::StepCancelled {
                    return self.stop(work, renewal, &log).await;
                }
                match renewal.state.is_timed_out() {
                    true => log.failed(TIMED_OUT),
                    false => log.warn("lease lost; cancelling the handler", None),
                }
                // A handler that is blocking keeps its slot until it can be dropped.
                return tokio::select! {
                    () = work.shutdown() => {}
                    () = grace_over(&mut self.phase) => {}
                };
            }
            () = grace_over(&mut self.phase) => {
                work.abort_all();
                timeout(CANCEL_TIMEOUT, work.join_next()).await.ok().flatten()
            }
        };
        let outcome = match ended {
            Some(Ok(outcome)) => renewal.state.outcome(outcome),
            Some(Err(error)) if error.is_panic() => Err(panicked(error)),
            Some(Err(_)) | None => Ok(Outcome::Release(Duration::ZERO)),
        };
        if let Err(failure) = &outcome {
            log.failed(&failure.error);
        }
        let pause = match (&outcome, renewal.state.release()) {
            (Ok(Outcome::Release(delay)), Some(ReleaseReason::PauseGroup(_)))
                if !group.is_empty() =>
            {
                Some(self.pauses.begin(log.queue.clone(), group, *delay))
            }
            _ => None,
        };
        if !matches!(outcome, Ok(Outcome::Complete(_))) {
            renewal.flush(&self.client).await;
        }
        let settle_permit = self.settles.clone().try_acquire_owned().ok();
        let mut slot = self.slot.take();
        // Free the slot as soon as the settle is queued, so that the next claim shares its write, and usually its log
        // entry.
        let free = async {
            if settle_permit.is_some() {
                slot = None;
            }
        };
        tokio::join!(self.settle(lease, outcome, &renewal.state, &log), free);
        if let Some(pause) = pause {
            pause.mark_settled();
        }
        drop(slot);
    }

    /// Drops the handler of a cancelled step, and keeps the lease until its work has ended.
    async fn stop(
        mut self,
        mut work: JoinSet<Result<Outcome, Failure>>,
        renewal: Renewal,
        log: &AttemptLog,
    ) {
        let Renewal {
            heartbeat, state, ..
        } = renewal;
        let lease = heartbeat.lease.clone();
        let renew = async {
            heartbeat.run(&self.client).await;
            std::future::pending().await
        };
        tokio::select! {
            () = async { work.shutdown().await; state.idle().await } => {}
            () = renew => {}
            () = grace_over(&mut self.phase) => return,
        }
        self.settle(lease, Ok(Outcome::Release(Duration::ZERO)), &state, log)
            .await;
    }

    /// Retries past the call deadline, because lease timers pause while there is no leader and finished work should not
    /// be repeated. During shutdown, stops after one failed call.
    async fn settle(
        &self,
        lease: v1::Lease,
        mut outcome: Result<Outcome, Failure>,
        state: &AttemptState,
        log: &AttemptLog,
    ) {
        loop {
            let settled = match &outcome {
                Ok(Outcome::Release(delay)) => {
                    let request = v1::ReleaseRequest {
                        lease: Some(lease.clone()),
                        delay_ms: ms(*delay),
                        pause_group: matches!(state.release(), Some(ReleaseReason::PauseGroup(_))),
                        unhandled: state.release() == Some(ReleaseReason::Unhandled),
                    };
                    self.client.release(request).await
                }
                Ok(Outcome::Complete(result)) => {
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
            let is_rejected = error.code == Code::InvalidArgument
                || matches!(error.reason(), "QUEUE_FULL" | "FEATURE_NOT_ACTIVE");
            if outcome.is_ok() && is_rejected {
                // The outcome is invalid or does not fit in the store, so fail the attempt with the reason.
                log.failed(&error.to_string());
                outcome = Err(Failure {
                    // A retry would repeat the finished work, and fail again.
                    discard: error.reason() == "TOO_LARGE",
                    ..Failure::from(error)
                });
                continue;
            }
            if error.is_lease_lost() && state.is_timed_out() {
                if outcome.is_ok() {
                    log.failed(TIMED_OUT);
                }
                return;
            }
            log.warn("failed to settle task", Some(&error.to_string()));
            if error.retry_action() == RetryAction::Stop || *self.phase.borrow() != Phase::Running {
                return;
            }
        }
    }
}

pub(super) fn lease_of(claimed: &v1::ClaimedTask) -> v1::Lease {
    let task = claimed.task.as_ref();
    v1::Lease {
        namespace: task.map(|it| it.namespace.clone()).unwrap_or_default(),
        id: task.map(|it| it.id.clone()).unwrap_or_default(),
        lease_token: claimed.lease_token,
        ..Default::default()
    }
}

async fn grace_over(phase: &mut watch::Receiver<Phase>) {
    let _ = phase.wait_for(|phase| *phase == Phase::GraceOver).await;
}

fn panicked(error: JoinError) -> Failure {
    let panic = error.into_panic();
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    let message = formatted.or(panic.downcast_ref::<&str>().copied());
    let message = message.unwrap_or("no message");
    Failure::new(format!("the handler panicked: {message}"))
}
