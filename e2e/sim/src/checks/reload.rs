//! Compares members' states with their reloaded copies, including the indexes that no hash covers.

use std::sync::atomic::{AtomicU64, Ordering};

use state::State;

/// Counted over all members. A prime, so that each of them has its turn.
const ENTRIES_PER_CHECK: u64 = 17;
/// A check reads every row, so it is rarer on a large state.
const ROWS_PER_ENTRY: u64 = 2;

static ENTRIES_LEFT: AtomicU64 = AtomicU64::new(0);

/// Panics if they differ.
pub fn sample(state: &State) {
    if ENTRIES_LEFT.fetch_sub(1, Ordering::Relaxed) == 0 {
        state::testing::assert_equals_reloaded(state);
        let rows = state.tables().rows().count() as u64;
        let entries = ENTRIES_PER_CHECK.max(rows / ROWS_PER_ENTRY);
        ENTRIES_LEFT.store(entries - 1, Ordering::Relaxed);
    }
}
