//! Lease renewal (heartbeats), shared by workers and locks.

use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout_at};

use crate::client::TaskStoreClient;
use crate::v1;

const RETRY_DELAY: Duration = Duration::from_millis(500);

pub(crate) struct Heartbeat {
    pub lease: v1::Lease,
    /// The duration that each extend requests; 0 means the duration first granted.
    pub lease_ms: u64,
    pub duration: Duration,
    /// When the request that started or last extended the lease was sent.
    pub renewed_at: Instant,
    /// When the lease is considered lost unless an extend succeeds.
    pub deadline: Instant,
    /// How far an extend moves the deadline, in thirds of the lease duration.
    pub deadline_thirds: u32,
}

pub(crate) enum Extension {
    Granted,
    /// The lease may still be held.
    Failed,
    /// The task is a cancelled step. The lease is extended, but only to wait for the handler.
    Cancelled,
    Lost,
}

impl Heartbeat {
    /// Extends the lease every third of its duration, and returns when it is lost. Other errors are retried until the
    /// deadline.
    pub async fn run(mut self, client: &TaskStoreClient) {
        loop {
            sleep_until(self.due()).await;
            if let Extension::Lost = self.extend(client, None).await {
                return;
            }
        }
    }

    pub fn due(&self) -> Instant {
        self.renewed_at + self.duration / 3
    }

    fn renew(&mut self, sent: Instant) {
        self.renewed_at = sent;
        self.deadline = sent + self.duration * self.deadline_thirds / 3;
    }

    /// Extends the lease once. After a failure, it waits until a retry is due.
    pub async fn extend(
        &mut self,
        client: &TaskStoreClient,
        progress: Option<String>,
    ) -> Extension {
        let sent = Instant::now();
        let request = v1::ExtendRequest {
            lease: Some(self.lease.clone()),
            lease_ms: self.lease_ms,
            progress: progress.unwrap_or_default(),
        };
        match timeout_at(self.deadline, client.extend(request)).await {
            Ok(Ok(extended)) => {
                self.duration = Duration::from_millis(extended.lease_ms);
                self.renew(sent);
                Extension::Granted
            }
            Ok(Err(error)) if error.is_cancelled_step() => {
                self.renew(sent);
                Extension::Cancelled
            }
            Ok(Err(error)) if !error.is_lease_lost() => {
                let (id, key) = (&self.lease.id, &self.lease.key);
                tracing::warn!(target: "taskstore_api::lease", %error, id, key, "failed to extend lease");
                sleep_until(self.deadline.min(Instant::now() + RETRY_DELAY)).await;
                Extension::Failed
            }
            _ => Extension::Lost,
        }
    }
}
