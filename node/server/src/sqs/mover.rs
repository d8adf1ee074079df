//! Runs a move task in the background, with the permissions of the caller that started it.
//!
//! Each message moves in one transaction, so a mover can stop at any point without losing or duplicating one.

use std::time::Duration;

use futures::future::join_all;
use taskstore_wire::v1;
use tokio::time::{Instant, sleep, sleep_until};

use super::attributes::DELAY;
use super::context::{Context, Detached};
use super::dead_letters::{History, copy, leased_task, transfer};
use super::error::{ErrorCode, SqsError, SqsResult};
use super::move_tasks::{HEARTBEAT_TIMEOUT_MS, INTERRUPTED, MoveTask, Status};
use super::queue_record::{Queue, newest, read, update};
use super::send::scheduled;
use super::settle::ReceiptHandle;
use service::clock::now_ms;

const BATCH_MAX: u32 = 100;
const LEASE_MS: u64 = 30_000;
const RETRY_DELAY: Duration = Duration::from_millis(500);

pub struct Mover {
    caller: Detached,
    source: Queue,
    /// Ahead of the stored task until the next report.
    task: MoveTask,
}

enum MoveError {
    UnknownSource,
    Request(SqsError),
}

impl<E: Into<SqsError>> From<E> for MoveError {
    fn from(error: E) -> MoveError {
        MoveError::Request(error.into())
    }
}

impl Mover {
    pub fn new(caller: Detached, source: Queue, task: MoveTask) -> Mover {
        Mover {
            caller,
            source,
            task,
        }
    }

    pub async fn run(mut self) {
        loop {
            let (started, moved_before) = (Instant::now(), self.task.moved);
            match self.move_batch().await {
                Ok(true) => {}
                Ok(false) => self.task.status = Status::Completed,
                Err(MoveError::UnknownSource) => self.fail("CouldNotDetermineMessageSource"),
                Err(MoveError::Request(error)) if is_transient(&error) => sleep(RETRY_DELAY).await,
                Err(MoveError::Request(error)) => self.fail(error.legacy_code()),
            }
            if let Some(rate) = self.task.rate {
                let moved = self.task.moved - moved_before;
                sleep_until(started + Duration::from_secs(moved) / rate.max(1)).await;
            }
            if self.task.is_active() && self.caller.is_stopping() {
                self.fail(INTERRUPTED);
            }
            if !self.report().await {
                return;
            }
        }
    }

    fn fail(&mut self, reason: &str) {
        (self.task.status, self.task.failure) = (Status::Failed, Some(reason.into()));
    }

    /// Returns whether there is more to move. A batch has at most one message of a FIFO group, so order is kept.
    async fn move_batch(&mut self) -> Result<bool, MoveError> {
        let left = self.task.total.saturating_sub(self.task.moved);
        if left == 0 {
            return Ok(false);
        }
        let ctx = self.caller.context();
        let batch = self.task.rate.unwrap_or(BATCH_MAX).min(BATCH_MAX);
        let claim = v1::ClaimRequest {
            namespace: self.source.location.namespace.clone(),
            queues: vec![self.source.location.queue.clone()],
            max_tasks: left.min(batch.into()) as u32,
            lease_ms: LEASE_MS,
            // After a failover, this returns the messages that an unanswered call has left leased.
            claim_id: self.task.mover.clone(),
            worker: [state::model::sqs::WORKER_PREFIX, "move-task"].concat(),
            ..v1::ClaimRequest::default()
        };
        let claimed = ctx.call(claim).await?.tasks;
        let tasks: Vec<_> = claimed.into_iter().filter_map(leased_task).collect();
        if tasks.is_empty() {
            // A queue that is paused, or draining for a takeover, grants no claims although it has messages.
            let stats = v1::QueueStatsRequest {
                namespace: self.source.location.namespace.clone(),
                queue: self.source.location.queue.clone(),
                min_revision: None,
            };
            let has_more = ctx.call(stats).await?.available > 0;
            if has_more {
                sleep(RETRY_DELAY).await;
            }
            return Ok(has_more);
        }
        let results = join_all(tasks.iter().map(|task| self.move_or_release(&ctx, task))).await;
        let moved = results.iter().filter(|result| matches!(result, Ok(true)));
        self.task.moved += moved.count() as u64;
        results
            .into_iter()
            .try_for_each(|result| result.map(drop))?;
        Ok(true)
    }

    async fn move_or_release(&self, ctx: &Context<'_>, task: &v1::Task) -> Result<bool, MoveError> {
        let moved = self.move_one(ctx, task).await;
        if moved.is_err() {
            let release = v1::ReleaseRequest {
                lease: ReceiptHandle::new(task.lease_token, &task.id).lease(&self.source),
                delay_ms: 0,
                ..Default::default()
            };
            // If this fails too, the lease expires.
            _ = self.caller.context().call(release).await;
        }
        moved
    }

    async fn move_one(&self, ctx: &Context<'_>, task: &v1::Task) -> Result<bool, MoveError> {
        let source = &self.source.location;
        let target = match &self.task.destination {
            Some(name) => newest(ctx, &source.sibling(name)).await?,
            None => {
                let name = History::of(task).source.ok_or(MoveError::UnknownSource)?;
                let target = read(ctx, &source.sibling(name), None).await?;
                // Any producer can set the label, so it must name a queue that really dead-letters to this one.
                let is_source =
                    |queue: &Queue| queue.redrive().is_some_and(|it| it.target == *source);
                target.filter(is_source).ok_or(MoveError::UnknownSource)?
            }
        };
        let copy = scheduled(&target, copy(task), target.number(DELAY));
        Ok(transfer(ctx, &self.source, task, &target.location, copy).await?)
    }

    /// Stores the progress, and returns whether to continue.
    async fn report(&self) -> bool {
        let store = |queue: &mut Queue| {
            let mut tasks = queue.settings.move_tasks.iter_mut();
            let stored = tasks.find(|task| task.mover == self.task.mover && task.is_active());
            let ended = || {
                SqsError::new(
                    ErrorCode::ResourceNotFound,
                    "The task has ended or has another mover.",
                )
            };
            let stored = stored.ok_or_else(ended)?;
            let status = match (stored.status, self.task.status) {
                (Status::Cancelling, Status::Running | Status::Cancelling) => Status::Cancelled,
                (_, status) => status,
            };
            *stored = MoveTask {
                status,
                heartbeat_ms: now_ms(),
                ..self.task.clone()
            };
            SqsResult::Ok(stored.is_active())
        };
        let deadline = Instant::now() + Duration::from_millis(HEARTBEAT_TIMEOUT_MS);
        loop {
            match update(&self.caller.context(), &self.source.location, store).await {
                Ok(is_active) => return is_active,
                Err(error)
                    if is_transient(&error)
                        && Instant::now() < deadline
                        && !self.caller.is_stopping() =>
                {
                    sleep(RETRY_DELAY).await;
                }
                Err(error) => {
                    let queue = &self.source.location.queue;
                    tracing::warn!(queue, error = error.message, "stopped a message move task");
                    return false;
                }
            }
        }
    }
}

fn is_transient(error: &SqsError) -> bool {
    error.code == ErrorCode::ServiceUnavailable
}
