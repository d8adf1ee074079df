//! Decides when to renew a task's lease: on schedule, to send progress, or because it may have ended.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout};

use super::context::AttemptState;
use super::lease_check::LeaseChecker;
use crate::TaskStoreClient;
use crate::lease::{Extension, Heartbeat};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// How long the last progress may delay the settle.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Renewal {
    pub heartbeat: Heartbeat,
    /// The store grants a shorter lease only if the task's timeout comes first.
    pub full_lease: Duration,
    pub state: AttemptState,
    pub sent_progress: String,
}

/// Why a handler must stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Interruption {
    LeaseLost,
    StepCancelled,
}

impl Renewal {
    pub async fn run(&mut self, client: &TaskStoreClient, checker: &LeaseChecker) -> Interruption {
        let lease = self.heartbeat.lease.clone();
        let mut suspected = pin!(checker.suspects(&lease));
        let mut next_progress = Instant::now();
        loop {
            let has_progress = async {
                self.state.progress_differs_from(&self.sent_progress).await;
                sleep_until(next_progress).await;
            };
            tokio::select! {
                () = sleep_until(self.heartbeat.due()) => {}
                () = has_progress => {}
                () = &mut suspected => suspected.set(checker.suspects(&lease)),
            }
            let now = Instant::now();
            let progress = self.unsent_progress().filter(|_| now >= next_progress);
            if progress.is_some() {
                next_progress = now + PROGRESS_INTERVAL;
            }
            match self.heartbeat.extend(client, progress.clone()).await {
                Extension::Granted => {}
                Extension::Failed => continue,
                Extension::Cancelled => return Interruption::StepCancelled,
                Extension::Lost => return Interruption::LeaseLost,
            }
            if let Some(progress) = progress {
                self.sent_progress = progress;
            }
            if self.heartbeat.duration < self.full_lease {
                self.state.ends_within(self.heartbeat.duration);
            }
        }
    }

    /// Sends the last progress, for the next attempt.
    pub async fn flush(&mut self, client: &TaskStoreClient) {
        if let Some(progress) = self.unsent_progress() {
            let _ = timeout(FLUSH_TIMEOUT, self.heartbeat.extend(client, Some(progress))).await;
        }
    }

    fn unsent_progress(&self) -> Option<String> {
        Some(self.state.progress()).filter(|progress| *progress != self.sent_progress)
    }
}
