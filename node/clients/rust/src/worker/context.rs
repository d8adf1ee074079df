//! What a handler shares with its worker: progress, the timeout and the reason for a release.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tonic::Code;

use super::{Failure, Outcome};
use crate::v1::bounds::EXTEND_PROGRESS_BYTES_MAX;
use crate::{CallError, v1};

/// A handler times out early by a tenth of the timeout, up to this, so that its outcome reaches the store in time.
const TIMEOUT_MARGIN_MAX: Duration = Duration::from_secs(1);

/// A handler's view of its attempt.
#[derive(Debug, Clone)]
pub struct Context {
    pub task: v1::Task,
    pub(crate) state: AttemptState,
}

impl Context {
    /// The store started the attempt `elapsed` ago.
    pub(crate) fn new(task: v1::Task, elapsed: Duration) -> Context {
        let timeout = Duration::from_millis(task.timeout_ms);
        let state = AttemptState {
            timeout,
            values: watch::Sender::default(),
            busy: watch::Sender::default(),
        };
        state.ends_within(timeout.saturating_sub(elapsed));
        Context { task, state }
    }

    /// Reports progress, which reaches the store within a second. The next attempt gets it in `task.progress`.
    pub fn progress(&self, progress: impl Into<String>) -> Result<(), CallError> {
        let progress = progress.into();
        let bytes = progress.len();
        if bytes > EXTEND_PROGRESS_BYTES_MAX {
            let message =
                format!("progress must be at most {EXTEND_PROGRESS_BYTES_MAX} bytes, got {bytes}");
            return Err(CallError::local(
                Code::InvalidArgument,
                "TOO_LARGE",
                message,
            ));
        }
        if bytes > 0 {
            self.state.values.send_modify(|it| it.progress = progress);
        }
        Ok(())
    }

    /// Returns an error with which the handler releases its task and pauses the task's group, both for `delay`. That
    /// uses no attempt.
    #[must_use = "return it as the handler's error"]
    pub fn pause_group(&self, delay: Duration) -> Failure {
        self.state.set_release(ReleaseReason::PauseGroup(delay));
        Failure::new("the handler paused its group")
    }

    /// Resolves shortly before the task's timeout, while the handler's outcome still counts. Without a timeout, it
    /// never resolves.
    pub async fn timed_out(&self) {
        let mut values = self.state.values.subscribe();
        loop {
            let Some(deadline) = values.borrow_and_update().deadline else {
                break;
            };
            if timeout_at(deadline, values.changed()).await.is_err() {
                return;
            }
        }
        std::future::pending().await
    }

    /// Like [`timed_out`](Self::timed_out), for blocking code.
    pub fn is_timed_out(&self) -> bool {
        self.state.is_timed_out()
    }

    /// Returns a guard for work that outlives the handler's future, such as a blocking call. If the task is a workflow
    /// step and is cancelled, the steps after it wait until the guard is dropped.
    pub fn busy(&self) -> Busy {
        Busy {
            _receiver: self.state.busy.subscribe(),
        }
    }
}

/// See [`Context::busy`].
#[derive(Debug)]
#[must_use = "move it into the work that it stands for"]
pub struct Busy {
    _receiver: watch::Receiver<()>,
}

#[derive(Debug, Clone)]
pub(crate) struct AttemptState {
    /// Zero means no timeout.
    timeout: Duration,
    values: watch::Sender<Values>,
    busy: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct Values {
    progress: String,
    deadline: Option<Instant>,
    release: Option<ReleaseReason>,
}

/// What `Outcome::Release` cannot say, because programs match on all its variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReleaseReason {
    PauseGroup(Duration),
    Unhandled,
}

impl AttemptState {
    pub(super) fn release(&self) -> Option<ReleaseReason> {
        self.values.borrow().release
    }

    pub(super) fn set_release(&self, reason: ReleaseReason) {
        self.values.send_modify(|it| it.release = Some(reason));
    }

    /// Turns the error of `Context::pause_group` into its release.
    pub fn outcome(&self, returned: Result<Outcome, Failure>) -> Result<Outcome, Failure> {
        returned.or_else(|failure| match self.release() {
            Some(ReleaseReason::PauseGroup(delay)) => Ok(Outcome::Release(delay)),
            _ => Err(failure),
        })
    }

    /// Resolves when no `Busy` is left.
    pub(super) async fn idle(&self) {
        self.busy.closed().await;
    }

    pub fn progress(&self) -> String {
        self.values.borrow().progress.clone()
    }

    pub async fn progress_differs_from(&self, sent: &str) {
        let mut values = self.values.subscribe();
        let _ = values.wait_for(|it| it.progress != sent).await;
    }

    pub fn is_timed_out(&self) -> bool {
        let deadline = self.values.borrow().deadline;
        deadline.is_some_and(|deadline| deadline <= Instant::now())
    }

    /// Moves the deadline earlier, given the time that the store has left for the attempt.
    pub fn ends_within(&self, left: Duration) {
        if self.timeout.is_zero() {
            return;
        }
        let margin = (self.timeout / 10).min(TIMEOUT_MARGIN_MAX);
        let deadline = Instant::now().checked_add(left.saturating_sub(margin));
        self.values
            .send_modify(|it| it.deadline = it.deadline.into_iter().chain(deadline).min());
    }
}
