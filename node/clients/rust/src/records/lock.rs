//! A distributed lock: a lease on a record, renewed in the background.
//!
//! ```text
//! acquire ─▶ held ──each third of the lease: extend──▶ held ─▶ release, or drop
//!             │
//!             └── rejected, or no response for two thirds of the lease ─▶ lost
//! ```

use std::time::Duration;

use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::Records;
use crate::client::TaskStoreClient;
use crate::error::CallError;
use crate::lease::Heartbeat;
use crate::v1;

const WAIT_MAX: Duration = Duration::from_millis(v1::bounds::WRITE_WAIT_MS_MAX);

/// Holds the lease on a record until it is released or dropped.
#[derive(Debug)]
pub struct Lock {
    client: TaskStoreClient,
    lease: v1::Lease,
    is_lost: watch::Receiver<bool>,
    heartbeat_task: AbortHandle,
    is_released: bool,
}

impl Lock {
    pub(super) async fn acquire(
        records: &Records,
        acquire: v1::Acquire,
        duration: Duration,
        wait: Duration,
    ) -> Result<Option<Lock>, CallError> {
        let wait_end = Instant::now() + wait;
        loop {
            let mut renewed_at = Instant::now();
            let effect = v1::effect::Effect::Acquire(acquire.clone());
            let remaining = wait_end.saturating_duration_since(renewed_at).min(WAIT_MAX);
            let written = records
                .write()
                .effect(effect)
                .wait(remaining)
                .try_send()
                .await?;
            if !written.done {
                match Instant::now() < wait_end {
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
            if renewed_at.elapsed() > duration / 3 {
                // The lease started at an unknown time during the wait, so renew it to get a known deadline.
                renewed_at = Instant::now();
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
            let heartbeat = Heartbeat {
                lease: lease.clone(),
                lease_ms: acquire.lease_ms,
                duration,
                renewed_at,
                deadline: renewed_at + duration * 2 / 3,
                deadline_thirds: 2,
            };
            let (lost, is_lost) = watch::channel(false);
            let client = records.client.clone();
            let renew = async move {
                let key = heartbeat.lease.key.clone();
                heartbeat.run(&client).await;
                tracing::warn!(target: "taskstore_api::lock", key, "lock lost");
                lost.send_replace(true);
            };
            return Ok(Some(Lock {
                client: records.client.clone(),
                lease,
                is_lost,
                heartbeat_task: tokio::spawn(renew).abort_handle(),
                is_released: false,
            }));
        }
    }

    /// Returns the lease, for use in transaction conditions and raw requests.
    pub fn lease(&self) -> &v1::Lease {
        &self.lease
    }

    /// Returns the fencing token. It increases with each holder, so another system can reject a stale holder's requests.
    pub fn token(&self) -> u64 {
        self.lease.lease_token
    }

    pub fn is_lost(&self) -> bool {
        *self.is_lost.borrow()
    }

    /// Resolves when the lock is lost, or when two thirds of the lease pass without a renewal. The last third gives you
    /// time to stop the protected work.
    pub async fn lost(&self) {
        let mut is_lost = self.is_lost.clone();
        // An error means that the heartbeat task has ended, which also means that the lock is lost.
        let _ = is_lost.wait_for(|is_lost| *is_lost).await;
    }

    /// Releases the lock and waits for the response. Dropping the lock releases it in the background.
    pub async fn release(mut self) -> Result<(), CallError> {
        self.is_released = true;
        self.heartbeat_task.abort();
        match self.send_release().await {
            Err(error) if error.is_lease_lost() => Ok(()),
            released => released,
        }
    }

    fn send_release(&self) -> impl Future<Output = Result<(), CallError>> + use<> {
        let (client, lease) = (self.client.clone(), Some(self.lease.clone()));
        let request = v1::ReleaseRequest {
            lease,
            ..Default::default()
        };
        async move { client.release(request).await.map(drop) }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        self.heartbeat_task.abort();
        let runtime = tokio::runtime::Handle::try_current();
        if let (false, Ok(runtime)) = (self.is_released, runtime) {
            // If this call fails, the lease expires anyway.
            runtime.spawn(self.send_release());
        }
    }
}
