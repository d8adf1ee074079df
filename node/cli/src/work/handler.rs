//! Passes one attempt to the app, and turns its reply into an outcome.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use taskstore_api::{Context, Failure, Outcome};
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::WorkArgs;
use super::command::CommandLine;
use super::http::Endpoint;
use super::reply::{PAUSE_GROUP, Reply, delay};
use super::wait::within_timeout;

/// A released task keeps its slot this long, so that a backlog is not cycled through an unavailable app at full speed.
const HOLD: Duration = Duration::from_secs(1);
/// Without `Retry-After`, a released task is delayed this long, so that it does not block those behind it.
const RELEASE_DELAY: Duration = Duration::from_secs(1);

pub enum App {
    Command(CommandLine),
    Http(Box<Endpoint>),
}

pub struct Handler {
    app: App,
    concurrency: u32,
    no_result: bool,
    /// Unlike the worker's slots, these also count the cancelled commands that have not exited yet.
    permits: Arc<Semaphore>,
    down: Notify,
}

impl Handler {
    pub fn new(app: App, args: &WorkArgs) -> Handler {
        let permits = Arc::new(Semaphore::new(args.concurrency as usize));
        Handler {
            app,
            concurrency: args.concurrency,
            no_result: args.no_result,
            permits,
            down: Notify::new(),
        }
    }

    pub async fn app_up(&self) {
        if let App::Http(endpoint) = &self.app {
            endpoint.listening().await;
        }
    }

    /// Resolves when a connection fails while no other request is running.
    pub async fn app_down(&self) {
        self.down.notified().await;
    }

    pub async fn idle(&self) {
        let _ = self.permits.acquire_many(self.concurrency).await;
    }

    pub async fn attempt(self: Arc<Self>, context: Context) -> Result<Outcome, Failure> {
        let task = &context.task;
        let hold_until = Instant::now() + within_timeout(task, HOLD);
        let Ok(Ok(permit)) = timeout_at(hold_until, self.permits.clone().acquire_owned()).await
        else {
            return Ok(Outcome::Release(Duration::ZERO));
        };
        let call = async {
            match &self.app {
                App::Command(command) => command.run(task, (permit, context.busy())).await,
                App::Http(endpoint) => endpoint.post(task, hold_until).await,
            }
        };
        let reply = tokio::select! {
            reply = call => reply,
            () = context.timed_out() => return Err(Failure::new("the attempt timed out")),
        };
        let (reason, delay) = match reply {
            Reply::Done(_) if self.no_result => return Ok(Outcome::Complete(Bytes::new())),
            Reply::Done(output) => return output.into_result().map(Outcome::Complete),
            Reply::Failed(failure) => return Err(failure),
            Reply::Unavailable {
                reason,
                retry_after,
                pause,
            } => {
                let pause = pause.and_then(|value| pause_length(&value));
                if let Some(length) = pause.filter(|it| !it.is_zero() && !task.group.is_empty()) {
                    tracing::info!(
                        id = task.id,
                        group = task.group,
                        ?length,
                        "pausing the group"
                    );
                    return Err(context.pause_group(length));
                }
                (reason, pause.or(retry_after).unwrap_or(RELEASE_DELAY))
            }
            Reply::Unreachable(reason) => {
                if self.permits.available_permits() == self.concurrency as usize {
                    self.down.notify_waiters();
                }
                (reason, Duration::ZERO)
            }
        };
        tracing::warn!(
            id = task.id,
            reason,
            "the app is unavailable; releasing the task"
        );
        sleep_until(hold_until).await;
        Ok(Outcome::Release(delay))
    }
}

fn pause_length(value: &str) -> Option<Duration> {
    let length = delay(value, SystemTime::now());
    if length.is_none() {
        tracing::warn!(
            value,
            "ignoring {PAUSE_GROUP}: it must be whole seconds or an HTTP date"
        );
    }
    length
}
