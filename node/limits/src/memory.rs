//! How a member divides its memory limit.

const MIB: u64 = 1 << 20;
/// Assumed for a member without a memory limit.
const LIMIT_BYTES_DEFAULT: u64 = 4 << 30;
/// A higher limit adds no capacity: the index of task ids and the restart time are sized for this one.
pub const MEMORY_LIMIT_BYTES_MAX: u64 = 16 << 30;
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
        let limit = limit_bytes.map_or(LIMIT_BYTES_DEFAULT, |bytes| {
            bytes.min(MEMORY_LIMIT_BYTES_MAX)
        });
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
        let manual = include_str!("../../../docs/capacity.md").lines();
        let table = manual.skip_while(|line| !line.starts_with("| Memory limit |"));
        let rows = Vec::from_iter(table.take_while(|line| line.starts_with('|')).skip(2));
        assert!(rows.len() >= 5, "{rows:?}");
        for row in rows {
            let cells = Vec::from_iter(row.split('|').map(|cell| cell.trim().replace(',', "")));
            let (number, unit) = cells[1].split_at(cells[1].len() - 2);
            let limit = number.parse::<u64>().unwrap() * if unit == "Gi" { 1 << 30 } else { MIB };
            let budget_mib = MemoryPlan::for_limit(Some(limit)).budget_bytes / MIB;
            let connections = crate::BufferPlan::for_limit(Some(limit)).connections;
            assert_eq!(cells[3], format!("{budget_mib} MiB"), "{row}");
            assert_eq!(cells[7], connections.to_string(), "{row}");
        }
    }

    #[test]
    fn a_missing_limit_counts_as_4_gib_and_a_huge_one_as_16() {
        let plan = |gib: u64| MemoryPlan::for_limit(Some(gib << 30));
        assert_eq!(MemoryPlan::for_limit(None), plan(4));
        assert_eq!(plan(64), plan(16));
    }
}
