//! Extends leases, for workers and for locks.

use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout_at};

use crate::client::TaskStoreClient;
use crate::v1;

/// Pause after an extend that failed.
const REST: Duration = Duration::from_millis(500);

/// A lease that was given.
pub(crate) struct Given {
    pub lease: v1::Lease,
    /// The length that each extend asks for; 0 means the length that the lease was given for.
    pub lease_ms: u64,
    pub length: Duration,
    /// When the request that began the lease was sent.
    pub since: Instant,
    /// When the holder gives the lease up if no extend succeeds.
    pub limit: Instant,
    /// Once the lease was extended, the holder gives it up after this many thirds of its length without another extend.
    pub thirds: u32,
}

impl Given {
    /// Extends the lease after each third of its length, counted from when the last request was sent. Returns once the
    /// lease is lost. Other errors do no harm: the lease lasts until it runs out.
    pub async fn keep(mut self, client: &TaskStoreClient) {
        loop {
            sleep_until(self.since + self.length / 3).await;
            let sent = Instant::now();
            let request = v1::ExtendRequest {
                lease: Some(self.lease.clone()),
                lease_ms: self.lease_ms,
                ..Default::default()
            };
            match timeout_at(self.limit, client.extend(request)).await {
                Ok(Ok(extended)) => {
                    self.length = Duration::from_millis(extended.lease_ms);
                    self.since = sent;
                    self.limit = sent + self.length * self.thirds / 3;
                }
                Ok(Err(error)) if !error.is_lease_lost() => {
                    let (id, key) = (&self.lease.id, &self.lease.key);
                    tracing::warn!(%error, id, key, "an extend failed");
                    sleep_until(self.limit.min(Instant::now() + REST)).await;
                }
                _ => return,
            }
        }
    }
}
