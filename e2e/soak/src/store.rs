//! The clients' view of the store, which follows member replacements.

use std::cell::RefCell;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use taskstore_api::{CallError, Endpoints, Method, TaskStoreClient};
use tokio::time::{Instant, sleep};

use crate::wait::STALL_LIMIT;

pub const NAMESPACE: &str = "soak";
const RETRY_DELAY: Duration = Duration::from_millis(100);

pub struct Store {
    client: RefCell<TaskStoreClient>,
    token_file: PathBuf,
}

impl Store {
    pub fn connect(endpoints: &Endpoints, token_file: PathBuf) -> Result<Store> {
        let client = TaskStoreClient::connect(endpoints)?.into();
        Ok(Store { client, token_file })
    }

    /// Takes effect for new calls. Those in flight still know two of the three members.
    pub fn reconnect(&self, endpoints: &Endpoints) -> Result<()> {
        self.client.replace(TaskStoreClient::connect(endpoints)?);
        Ok(())
    }

    pub fn client(&self) -> TaskStoreClient {
        let client = self.client.borrow().clone();
        client
            .with_token_file(&self.token_file)
            .with_deadline(STALL_LIMIT)
    }

    /// Sends a request until its outcome is known, also through a full disk. It must have its idempotency key.
    pub async fn call<Q: Method>(&self, request: Q) -> Result<Q::Answer, CallError> {
        let deadline = Instant::now() + STALL_LIMIT;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let client = self.client().with_deadline(left);
            match client.call(request.clone()).await {
                Err(error) if is_transient(&error) && !left.is_zero() => sleep(RETRY_DELAY).await,
                result => return result,
            }
        }
    }
}

/// The errors that the client does not retry, but that end with the fault.
pub fn is_transient(error: &CallError) -> bool {
    matches!(error.reason(), "DISK_HIGH_WATER" | "OUTCOME_UNKNOWN")
}

/// Returns a new idempotency key.
pub fn unique_id() -> String {
    uuid::Uuid::new_v4().simple().to_string()
}
