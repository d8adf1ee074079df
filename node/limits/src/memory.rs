//! How a member divides its memory limit.

const MIB: u64 = 1 << 20;
/// Assumed for a member without a memory limit.
const LIMIT_BYTES_DEFAULT: u64 = 4 << 30;
/// A higher limit adds no capacity: the index of task ids and the restart time are sized for this one.
const LIMIT_BYTES_MAX: u64 = 16 << 30;
/// Code, thread stacks, the allocator's own use, and peer connections.
const RUNTIME_BYTES: u64 = 64 * MIB;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryPlan {
    /// For caches, requests, responses and connections.
    pub buffer_bytes: u64,
    /// For tasks, records and the other rows of the state.
    pub budget_bytes: u64,
}

impl MemoryPlan {
    pub fn for_limit(limit_bytes: Option<u64>) -> MemoryPlan {
        let limit = limit_bytes.map_or(LIMIT_BYTES_DEFAULT, |bytes| bytes.min(LIMIT_BYTES_MAX));
        let buffer_bytes = (limit / 8).clamp(128 * MIB, 512 * MIB).min(limit / 4);
        let rest = (limit - buffer_bytes).saturating_sub(RUNTIME_BYTES);
        // The rows must fit twice: a follower loads the leader's snapshot beside its own state, and rows that change
        // while a snapshot is written are copied. The last fifth is for rows above the budget, and for fragmentation.
        let budget_bytes = rest.max(limit / 4) * 2 / 5;
        MemoryPlan {
            buffer_bytes,
            budget_bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budgets_are_those_in_the_manual() {
        let budget_mib = |limit| MemoryPlan::for_limit(limit).budget_bytes / MIB;
        let limits = [512, 1_024, 2_048, 4_096, 16_384, 65_536].map(|mib| Some(mib * MIB));
        let expected = [128, 332, 691, 1_408, 6_323, 6_323];
        assert_eq!(limits.map(budget_mib), expected);
        assert_eq!(budget_mib(None), 1_408);
    }
}
