//! Connects the requests that need a payload with the job that repairs it.

use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;

/// How long a request waits for the repair of its payloads.
const WAIT_MAX: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct Repairs {
    pub wanted: Notify,
    pub attempted: Notify,
}

impl Repairs {
    /// Starts a repair at once, and waits a limited time for `is_done`.
    pub async fn wait(&self, is_done: impl Fn() -> bool) {
        self.wanted.notify_one();
        let wait = async {
            loop {
                let attempted = self.attempted.notified();
                if is_done() {
                    return;
                }
                attempted.await;
            }
        };
        let _ = timeout(WAIT_MAX, wait).await;
    }
}
