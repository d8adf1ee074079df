//! The entries in flight, and when another one may start beside them.
//!
//! While one entry is flushed and sent, the leader can put the next one together. But each entry costs every member a
//! round of work and an fsync, so few commands wait until the others are done.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use tokio::sync::Notify;

use limits::{COMMANDS_BESIDE_MIN, ENTRIES_IN_FLIGHT_MAX};

#[derive(Default)]
pub struct Flights {
    entries: AtomicUsize,
    /// Bytes of all commands in flight. The log may not know of them yet.
    bytes: AtomicUsize,
    /// Number of commands in the newest entry.
    newest: AtomicUsize,
    /// Number of waiting commands with which the next entry may start.
    wanted: AtomicUsize,
    changed: Notify,
}

/// An entry is in flight until its `Flight` is dropped.
pub struct Flight {
    all: Arc<Flights>,
    bytes: usize,
}

impl Drop for Flight {
    fn drop(&mut self) {
        self.all.entries.fetch_sub(1, SeqCst);
        self.all.bytes.fetch_sub(self.bytes, SeqCst);
        self.all.changed.notify_one();
    }
}

impl Flights {
    pub fn begin(self: &Arc<Self>, commands: usize, bytes: usize) -> Flight {
        self.entries.fetch_add(1, SeqCst);
        self.bytes.fetch_add(bytes, SeqCst);
        self.newest.store(commands, SeqCst);
        Flight {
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

    /// Whether an entry of the commands that wait may start now. If not, `changed` returns once that may be different.
    pub fn may_start(&self, waiting: impl Fn() -> usize) -> bool {
        let wanted = wanted(self.entries.load(SeqCst), self.newest.load(SeqCst));
        self.wanted.store(wanted, SeqCst);
        // Counted only now, because `hear` compares all later commands with the new number.
        waiting() >= wanted
    }

    /// Hears how many commands wait.
    pub fn hear(&self, waiting: usize) {
        if waiting >= self.wanted.load(SeqCst) {
            self.changed.notify_one();
        }
    }

    pub async fn changed(&self) {
        self.changed.notified().await;
    }
}

/// Returns how many commands an entry needs to start beside `entries` others, the newest of which has `newest` commands.
fn wanted(entries: usize, newest: usize) -> usize {
    match entries {
        0 => 1,
        1..ENTRIES_IN_FLIGHT_MAX => COMMANDS_BESIDE_MIN.max(newest / 2),
        _ => usize::MAX,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_starts_alone_with_any_command_and_beside_others_with_half_as_many() {
        let flights = Arc::<Flights>::default();
        let may_start = |waiting| flights.may_start(|| waiting);
        assert!(may_start(1));
        let first = flights.begin(100, 7_000);
        assert!(!may_start(49) && may_start(50));
        let second = flights.begin(4, 300);
        assert!(!may_start(7) && may_start(8));
        let third = flights.begin(8, 0);
        assert!(!may_start(10_000));
        assert_eq!(flights.bytes(), 7_300);
        drop((second, third));
        assert!(!may_start(1));
        drop(first);
        assert!(may_start(1) && flights.is_empty() && flights.bytes() == 0);
    }

    #[tokio::test]
    async fn whoever_waits_hears_of_enough_commands_and_of_the_end_of_an_entry() {
        let flights = Arc::<Flights>::default();
        let first = flights.begin(20, 0);
        assert!(!flights.may_start(|| 1));
        flights.hear(9);
        let mut changed = Box::pin(flights.changed());
        assert!(futures::poll!(&mut changed).is_pending());
        flights.hear(10);
        changed.await;
        drop(first);
        flights.changed().await;
    }
}
