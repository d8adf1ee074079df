//! How a member divides its buffers: a quarter for caches, half for requests and responses, and a quarter for
//! connections and long polls.

use crate::{MemoryPlan, scaled};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BufferPlan {
    /// Recent log entries. Appends wait while as many bytes are not flushed.
    pub log_ring_bytes: usize,
    /// Payloads in memory, beyond which the oldest are spilled to disk. A snapshot in progress may hold as many again.
    pub fresh_payload_bytes: usize,
    /// Payloads in memory at which apply blocks, if the disk is too full to spill. Creates are rejected by then, so
    /// this includes their part of the pool.
    pub unspilled_payload_bytes: usize,
    /// sled's cache for each of the two spills. sled may exceed it.
    pub spill_cache_bytes: usize,
    /// Requests, proposals and responses in flight, including forwarded ones.
    pub pool_bytes: usize,
    /// Client connections.
    pub connections: usize,
    /// Long polls of this member's clients, and separately the claims that wait on the leader.
    pub long_polls: usize,
}

impl BufferPlan {
    pub fn for_limit(limit_bytes: Option<u64>) -> BufferPlan {
        let total = MemoryPlan::for_limit(limit_bytes).buffer_bytes as usize;
        BufferPlan {
            log_ring_bytes: scaled(total / 16),
            fresh_payload_bytes: scaled(total / 16),
            unspilled_payload_bytes: total / 8 * 3,
            spill_cache_bytes: total / 32,
            pool_bytes: total / 2,
            connections: total / (128 << 10),
            long_polls: total / (32 << 10),
        }
    }
}

/// The plan of a member without a memory limit.
impl Default for BufferPlan {
    fn default() -> BufferPlan {
        BufferPlan::for_limit(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_are_those_in_the_manual() {
        let of = |mib: u64| {
            let plan = BufferPlan::for_limit(Some(mib << 20));
            (plan.pool_bytes >> 20, plan.connections, plan.long_polls)
        };
        assert_eq!(of(512), (64, 1_024, 4_096));
        assert_eq!(of(1_024), of(512));
        assert_eq!(of(4_096), (256, 4_096, 16_384));
        assert_eq!(of(16_384), of(4_096));
    }
}
