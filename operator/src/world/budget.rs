//! The PodDisruptionBudget (PDB) of the voters. It is *closed* while it admits no evictions.

use super::object::{Drift, Object};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Budget {
    pub object: Object,
    pub min_available: u32,
    pub generation: i64,
    pub observed_generation: i64,
    pub disruptions_allowed: i32,
    /// Pods that the PDB selects. `healthy` of them are Ready and not terminating.
    pub expected: usize,
    pub healthy: usize,
    /// Pods whose eviction was admitted and that still exist.
    pub disrupted: usize,
}

impl Budget {
    /// Whether no eviction can be admitted and none is in progress. `voter_pod_count` is the number of pods with the voter
    /// label.
    pub fn is_closed(&self, voter_pod_count: usize) -> bool {
        self.object.drift == Drift::None
            && self.min_available as usize >= voter_pod_count.max(self.expected)
            && self.observed_generation >= self.generation
            && self.disruptions_allowed == 0
            && self.disrupted == 0
    }

    /// Whether the status is current and no longer counts removed voters. Lowering `minAvailable` any earlier could
    /// admit more evictions than the quorum tolerates.
    pub fn has_settled(&self, voters: usize) -> bool {
        self.observed_generation >= self.generation && self.healthy <= voters
    }
}
