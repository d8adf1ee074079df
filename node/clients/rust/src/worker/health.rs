//! A worker's health check.

use tokio::sync::watch;
use tokio::time::Instant;

/// The health of a worker, for a readiness probe.
#[derive(Debug, Clone)]
pub struct Health(pub(super) watch::Receiver<ClaimStatus>);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum ClaimStatus {
    /// The last claim failed, or there has been none.
    #[default]
    Failed,
    /// The last claim succeeded, and the next waits for a free slot.
    Succeeded,
    /// The last claim succeeded, and the response to the next is due by this time.
    Due(Instant),
}

impl Health {
    /// Whether the worker is running, and either the store responds to its claims or all its slots are busy.
    pub fn is_healthy(&self) -> bool {
        let is_running = self.0.has_changed().is_ok();
        match *self.0.borrow() {
            ClaimStatus::Failed => false,
            ClaimStatus::Succeeded => is_running,
            ClaimStatus::Due(due) => is_running && Instant::now() < due,
        }
    }
}
