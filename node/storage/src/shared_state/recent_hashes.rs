//! State hashes at indexes that all members choose alike, so that they can be compared under load.
//!
//! The choice depends only on the replicated lease time before and after an entry, so a restart or a snapshot does not
//! shift it.

use std::collections::VecDeque;

use super::SharedState;
use limits::{RECENT_HASHES_MAX, STATE_HASH_INTERVAL_MS};
use state::State;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateHash {
    pub index: u64,
    pub hash: u128,
}

/// Oldest first.
#[derive(Default)]
pub(super) struct RecentHashes(VecDeque<StateHash>);

impl RecentHashes {
    pub(super) fn push(&mut self, hash: StateHash) {
        if self.0.len() == RECENT_HASHES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(hash);
    }
}

/// The state is hashed after each entry that changes this.
pub(super) fn interval_of(state: &State) -> u64 {
    state.lease_time_ms() / STATE_HASH_INTERVAL_MS
}

impl SharedState {
    /// Covers only the entries that this process has applied. Oldest first.
    pub fn recent_hashes(&self) -> Vec<StateHash> {
        self.shared.recent_hashes().0.iter().copied().collect()
    }
}
