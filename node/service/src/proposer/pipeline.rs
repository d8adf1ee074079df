//! Pipelining: tracks the entries in flight and decides when another may be proposed.
//!
//! The leader can assemble the next entry while one is being flushed and replicated. But every entry costs each member
//! an fsync, so a small batch waits until the pipeline is empty.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use tokio::sync::Notify;

use limits::{ENTRIES_IN_FLIGHT_MAX, PIPELINED_COMMANDS_MIN};

#[derive(Default)]
pub struct Pipeline {
    entries: AtomicUsize,
    /// Size of the commands in flight, which the log may not have counted yet.
    bytes: AtomicUsize,
    /// Number of commands in the newest entry.
    newest: AtomicUsize,
    /// The number of waiting commands at which the next entry may start.
    batch_threshold: AtomicUsize,
    changed: Notify,
}

/// An entry counts as in flight until this is dropped.
pub struct InFlightEntry {
    all: Arc<Pipeline>,
    bytes: usize,
}

impl Drop for InFlightEntry {
    fn drop(&mut self) {
        self.all.entries.fetch_sub(1, SeqCst);
        self.all.bytes.fetch_sub(self.bytes, SeqCst);
        self.all.changed.notify_one();
    }
}

impl Pipeline {
    pub fn begin(self: &Arc<Self>, commands: usize, bytes: usize) -> InFlightEntry {
        self.entries.fetch_add(1, SeqCst);
        self.bytes.fetch_add(bytes, SeqCst);
        self.newest.store(commands, SeqCst);
        InFlightEntry {
            all: self.clone(),
            bytes,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.entries.load(SeqCst) == 0
    }

    pub fn bytes(&self) -> usize {
        self.bytes.load(SeqCst)
    }

    /// Whether the waiting commands may be proposed now. If not, wait for `changed` and check again.
    pub fn may_start(&self, waiting: impl Fn() -> usize) -> bool {
        let batch_threshold = batch_threshold(self.entries.load(SeqCst), self.newest.load(SeqCst));
        self.batch_threshold.store(batch_threshold, SeqCst);
        // Count only after storing the threshold, because `notify_waiting` compares later commands with it.
        waiting() >= batch_threshold
    }

    /// Wakes the proposer if enough commands are waiting.
    pub fn notify_waiting(&self, waiting: usize) {
        if waiting >= self.batch_threshold.load(SeqCst) {
            self.changed.notify_one();
        }
    }

    pub async fn changed(&self) {
        self.changed.notified().await;
    }
}

/// The minimum batch size when `entries` entries are in flight and the newest has `newest` commands.
fn batch_threshold(entries: usize, newest: usize) -> usize {
    match entries {
        0 => 1,
        1..ENTRIES_IN_FLIGHT_MAX => PIPELINED_COMMANDS_MIN.max(newest / 2),
        _ => usize::MAX,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pipelined_entry_needs_half_the_previous_batch() {
        let pipeline = Arc::<Pipeline>::default();
        let may_start = |waiting| pipeline.may_start(|| waiting);
        assert!(may_start(1));
        let first = pipeline.begin(100, 7_000);
        assert!(!may_start(49) && may_start(50));
        let second = pipeline.begin(4, 300);
        assert!(!may_start(7) && may_start(8));
        let third = pipeline.begin(8, 0);
        assert!(!may_start(10_000));
        assert_eq!(pipeline.bytes(), 7_300);
        drop((second, third));
        assert!(!may_start(1));
        drop(first);
        assert!(may_start(1) && pipeline.is_empty() && pipeline.bytes() == 0);
    }

    #[tokio::test]
    async fn the_proposer_wakes_on_a_full_batch_or_a_finished_entry() {
        let pipeline = Arc::<Pipeline>::default();
        let first = pipeline.begin(20, 0);
        assert!(!pipeline.may_start(|| 1));
        pipeline.notify_waiting(9);
        let mut changed = Box::pin(pipeline.changed());
        assert!(futures::poll!(&mut changed).is_pending());
        pipeline.notify_waiting(10);
        changed.await;
        drop(first);
        pipeline.changed().await;
    }
}
