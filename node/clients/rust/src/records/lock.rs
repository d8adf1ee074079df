//! A lock: the lease on a record, which is extended while its holder lives.
//!
//! ```text
//! acquire ─▶ held ──each third of the lease: extend──▶ held ─▶ release, or drop
//!             │
//!             └── refused, or two thirds without an answer ─▶ lost
//! ```

use std::time::Duration;

use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use crate::client::TaskStoreClient;
use crate::error::CallError;
use crate::lease::Given;
use crate::records::Records;
use crate::v1;

/// The longest wait of one request.
const WAIT_MAX: Duration = Duration::from_millis(v1::bounds::WRITE_WAIT_MS_MAX);

/// Holds the lease on a record until it is released or dropped.
#[derive(Debug)]
pub struct Lock {
    client: TaskStoreClient,
    lease: v1::Lease,
    is_lost: watch::Receiver<bool>,
    keeper: AbortHandle,
    is_released: bool,
}

impl Lock {
    pub(crate) async fn acquire(
        records: &Records,
        acquire: v1::Acquire,
        length: Duration,
        wait: Duration,
    ) -> Result<Option<Lock>, CallError> {
        let until = Instant::now() + wait;
        loop {
            let mut since = Instant::now();
            let effect = v1::effect::Effect::Acquire(acquire.clone());
            let left = until.saturating_duration_since(since).min(WAIT_MAX);
            let written = records.write().effect(effect).wait(left).send().await?;
            if !written.done {
                match Instant::now() < until {
                    true => continue,
                    false => return Ok(None),
                }
            }
            let lease = v1::Lease {
                namespace: records.namespace.clone(),
                key: acquire.key.clone(),
                lease_token: written.revision,
                ..Default::default()
            };
            if since.elapsed() > length / 3 {
                // The lease began at an unknown moment of the wait.
                since = Instant::now();
                let request = v1::ExtendRequest {
                    lease: Some(lease.clone()),
                    lease_ms: acquire.lease_ms,
                    ..Default::default()
                };
                match records.client.extend(request).await {
                    Err(error) if error.is_lease_lost() => continue,
                    extended => extended?,
                };
            }
            let given = Given {
                lease: lease.clone(),
                lease_ms: acquire.lease_ms,
                length,
                since,
                limit: since + length * 2 / 3,
                thirds: 2,
            };
            let (lost, is_lost) = watch::channel(false);
            let client = records.client.clone();
            let keep = async move {
                let key = given.lease.key.clone();
                given.keep(&client).await;
                tracing::warn!(key, "the lock is lost");
                lost.send_replace(true);
            };
            return Ok(Some(Lock {
                client: records.client.clone(),
                lease,
                is_lost,
                keeper: tokio::spawn(keep).abort_handle(),
                is_released: false,
            }));
        }
    }

    /// The lease, as a condition for writes and for calls of the protocol.
    pub fn lease(&self) -> &v1::Lease {
        &self.lease
    }

    /// Returns the fencing token. Each holder has a greater one than all before it, so another system can
    /// refuse what an earlier holder still sends.
    pub fn token(&self) -> u64 {
        self.lease.lease_token
    }

    pub fn is_lost(&self) -> bool {
        *self.is_lost.borrow()
    }

    /// Returns once the lock is lost, or cannot be relied on for long: two thirds of the lease have passed
    /// without an answer of the store. The last third is there to stop what the lock protects.
    pub async fn lost(&self) {
        let mut is_lost = self.is_lost.clone();
        // The sender lives until the keeper ends, and a keeper ends only once the lock is lost.
        let _ = is_lost.wait_for(|is_lost| *is_lost).await;
    }

    /// Frees the record and returns once that is done. Without this call, dropping the lock does the same in
    /// the background.
    pub async fn release(mut self) -> Result<(), CallError> {
        self.is_released = true;
        self.keeper.abort();
        match self.send_release().await {
            Err(error) if error.is_lease_lost() => Ok(()),
            released => released,
        }
    }

    fn send_release(&self) -> impl Future<Output = Result<(), CallError>> + use<> {
        let (client, lease) = (self.client.clone(), Some(self.lease.clone()));
        let request = v1::ReleaseRequest { lease, delay_ms: 0 };
        async move { client.release(request).await.map(drop) }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        self.keeper.abort();
        let runtime = tokio::runtime::Handle::try_current();
        if let (false, Ok(runtime)) = (self.is_released, runtime) {
            // If this call gets lost, the lease ends by itself.
            runtime.spawn(self.send_release());
        }
    }
}
