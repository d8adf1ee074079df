//! Pipelining: tracks the entries in flight and decides when another may be proposed.
//!
//! The leader can assemble the next entry while one is being flushed and replicated. But every entry costs each member
//! an fsync, so a small batch waits until the pipeline is empty. If commits are slow, as between zones, that would cost
//! a few writers two round trips each. So their entries are spread evenly over one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use limits::{ENTRIES_IN_FLIGHT_MAX, PIPELINED_COMMANDS_MIN};

/// Timers have millisecond resolution.
const SPACING_MIN: Duration = Duration::from_millis(1);

#[derive(Default)]
pub struct Pipeline {
    entries: AtomicUsize,
    /// Size of the commands in flight, which the log may not have counted yet.
    bytes: AtomicUsize,
    /// Number of commands in the newest entry.
    newest: AtomicUsize,
    /// The number of waiting commands at which the next entry may start.
    batch_threshold: AtomicUsize,
    /// How long the last entry was in flight.
    commit_micros: AtomicU64,
    changed: Notify,
}

/// An entry counts as in flight until this is dropped.
pub struct InFlightEntry {
    all: Arc<Pipeline>,
    bytes: usize,
    pub began: Instant,
}

impl Drop for InFlightEntry {
    fn drop(&mut self) {
        self.all
            .commit_micros
            .store(self.began.elapsed().as_micros() as u64, SeqCst);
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
            began: Instant::now(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.entries.load(SeqCst) == 0
    }

    /// Whether the previous entry had one command, and is done.
    pub fn has_one_writer(&self) -> bool {
        self.is_empty() && self.newest.load(SeqCst) == 1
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

    /// How long after the newest entry a batch of any size may start. `None` if it must wait for `may_start`.
    pub fn spacing(&self) -> Option<Duration> {
        let spacing =
            Duration::from_micros(self.commit_micros.load(SeqCst)) / ENTRIES_IN_FLIGHT_MAX as u32;
        let has_few_writers = self.newest.load(SeqCst) < PIPELINED_COMMANDS_MIN;
        let has_slot = self.entries.load(SeqCst) < ENTRIES_IN_FLIGHT_MAX;
        (has_few_writers && has_slot && spacing >= SPACING_MIN).then_some(spacing)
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

    #[tokio::test(start_paused = true)]
    async fn only_small_entries_with_slow_commits_are_spread_out() {
        for (commit_ms, in_flight, spacing_ms) in [
            (30, &[2][..], Some(10)),
            (30, &[2, 1], Some(10)),
            (30, &[2, 1, 1], None),
            (30, &[8], None),
            (2, &[2], None),
        ] {
            let pipeline = Arc::<Pipeline>::default();
            let committed = pipeline.begin(1, 0);
            tokio::time::advance(Duration::from_millis(commit_ms)).await;
            drop(committed);
            let _entries = Vec::from_iter(in_flight.iter().map(|it| pipeline.begin(*it, 0)));
            assert_eq!(pipeline.spacing(), spacing_ms.map(Duration::from_millis));
        }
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
