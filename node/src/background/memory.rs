//! Measures the member's memory limit and use, from which the service decides when the store is full.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::Instant;

use member::cgroup::MemoryCgroup;
use member::process;
use service::memory::{self, MemoryGuard, Usage};
use service::metrics::Metrics;

/// Kubernetes can resize a running container.
const LIMIT_TTL: Duration = Duration::from_secs(2);

/// `configured_bytes` overrides the cgroup's limit, and 0 means no limit.
pub async fn run(guard: Weak<MemoryGuard>, configured_bytes: Option<u64>, metrics: Arc<Metrics>) {
    let cgroup = MemoryCgroup::own();
    let read_limit = move || {
        let bytes = configured_bytes.or_else(|| cgroup.as_ref()?.limit_bytes());
        bytes.filter(|bytes| *bytes > 0)
    };
    let (mut limit_bytes, mut read_at) = (read_limit(), Instant::now());
    let measure = move || {
        if read_at.elapsed() >= LIMIT_TTL {
            (limit_bytes, read_at) = (read_limit(), Instant::now());
        }
        Some(Usage {
            limit_bytes: limit_bytes?,
            // Without /proc, the size of the data is still limited.
            anonymous_bytes: process::memory(std::process::id())
                .map_or(0, |memory| memory.anonymous_bytes),
        })
    };
    memory::run(guard, metrics, measure).await
}
