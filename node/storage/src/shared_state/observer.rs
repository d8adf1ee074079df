//! Reports the progress of apply to what must know it while the state is locked, or after a crash.

use std::time::Duration;

use tokio::time::Instant;

/// Is called on the applying thread, under the state's lock.
pub trait ApplyObserver: Send + Sync {
    /// Before each entry.
    fn applying(&self, index: u64, began: Instant);
    /// After each entry.
    fn applied(&self, took: Duration);
    /// After the last entry under one lock, unless an entry has panicked.
    fn idle(&self);
}
