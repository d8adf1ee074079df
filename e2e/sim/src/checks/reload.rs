//! Compares members' states with their reloaded copies, including the indexes that no hash covers.

use std::sync::atomic::{AtomicU64, Ordering};

use state::State;

/// Counted over all members. A prime, so that each of them has its turn.
const ENTRIES_PER_CHECK: u64 = 17;

static ENTRIES: AtomicU64 = AtomicU64::new(0);

/// Panics if they differ.
pub fn sample(state: &State) {
    if ENTRIES
        .fetch_add(1, Ordering::Relaxed)
        .is_multiple_of(ENTRIES_PER_CHECK)
    {
        state::testing::assert_equals_reloaded(state);
    }
}
