//! Keeps log entries from being purged until every shipper of this member has shipped them, space permitting.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use crate::lock::lock;

#[derive(Clone, Default)]
pub struct LogHolds(Arc<Mutex<Vec<Weak<AtomicU64>>>>);

/// Retains entries until it is dropped.
pub struct LogHold(Arc<AtomicU64>);

impl LogHolds {
    pub fn add(&self) -> LogHold {
        let (hold, mut holds) = (Arc::new(AtomicU64::new(u64::MAX)), lock(&self.0));
        holds.retain(|hold| hold.strong_count() > 0);
        holds.push(Arc::downgrade(&hold));
        LogHold(hold)
    }

    pub fn retained_after(&self) -> u64 {
        let holds = lock(&self.0);
        let held = holds.iter().filter_map(Weak::upgrade);
        held.fold(u64::MAX, |min, it| min.min(it.load(Ordering::Relaxed)))
    }
}

impl LogHold {
    /// Retains the entries after `index`. `u64::MAX` retains none.
    pub fn retain_after(&self, index: u64) {
        self.0.store(index, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shipper_that_stops_leaves_the_hold_of_another() {
        let holds = LogHolds::default();
        let (regular, seal) = (holds.add(), holds.add());
        regular.retain_after(7);
        seal.retain_after(9);
        assert_eq!(holds.retained_after(), 7);
        drop(seal);
        assert_eq!(holds.retained_after(), 7);
        drop(regular);
        assert_eq!(holds.retained_after(), u64::MAX);
    }
}
