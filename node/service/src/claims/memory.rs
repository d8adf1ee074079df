//! Reserves the memory for a claim's response before the claim is proposed.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

use crate::pool::{Exhausted, Permit, Pool, Priority};

/// How long a claim waits for memory, unless it is a longer poll, and how often it checks.
pub const MEMORY_WAIT: Duration = Duration::from_millis(500);
pub const MEMORY_RETRY: Duration = Duration::from_millis(5);

pub struct ResponseMemory {
    pool: Arc<Pool>,
    /// Only the claim that has waited longest checks the pool.
    first_in_line: Mutex<()>,
}

impl ResponseMemory {
    pub fn new(pool: Arc<Pool>) -> Arc<ResponseMemory> {
        let first_in_line = Mutex::default();
        Arc::new(ResponseMemory {
            pool,
            first_in_line,
        })
    }

    pub fn try_reserve(&self, bytes: usize) -> Result<Option<Permit>, Exhausted> {
        self.pool.reserve_response(bytes, None, Priority::Claim)
    }

    /// Gives up at the end of the claim's long poll, or when its caller has `gone`.
    pub async fn reserve(
        &self,
        bytes: usize,
        deadline: Instant,
        gone: impl Future<Output = ()>,
    ) -> Result<Option<Permit>, Exhausted> {
        let reserved = async {
            let _first = self.first_in_line.lock().await;
            loop {
                match self.try_reserve(bytes) {
                    Ok(permit) => return permit,
                    Err(_) => sleep(MEMORY_RETRY).await,
                }
            }
        };
        tokio::select! {
            biased;
            () = gone => Err(self.pool.exhausted()),
            permit = reserved => Ok(permit),
            () = sleep_until(deadline.max(Instant::now() + MEMORY_WAIT)) => Err(self.pool.exhausted()),
        }
    }
}
