//! How long a call may take.

use std::time::Duration;

use tokio::time::Instant;

use limits::CALL_MS_MAX;

/// A long poll ends this long before the client's deadline.
const RESPONSE_MARGIN_MS: u64 = 200;

/// When a call started, and the client's timeout, if it sent one.
#[derive(Debug, Clone, Copy)]
pub struct Deadline {
    pub(super) started: Instant,
    timeout: Option<Duration>,
}

impl Deadline {
    pub fn new(timeout: Option<Duration>) -> Deadline {
        Deadline::since(Instant::now(), timeout)
    }

    pub fn since(started: Instant, timeout: Option<Duration>) -> Deadline {
        Deadline { started, timeout }
    }

    pub(super) fn instant(&self, wait_ms: u64) -> Instant {
        let max = Duration::from_millis(wait_ms + CALL_MS_MAX);
        self.started + self.timeout.map_or(max, |timeout| timeout.min(max))
    }

    /// Shortens a long poll so that the response arrives in time. Tasks claimed for a client that has timed out are
    /// released only after a delay.
    pub(super) fn wait_ms(&self, wait_ms: u64) -> u64 {
        let Some(timeout) = self.timeout else {
            return wait_ms;
        };
        wait_ms.min((timeout.as_millis() as u64).saturating_sub(RESPONSE_MARGIN_MS))
    }
}
