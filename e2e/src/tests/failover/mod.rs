//! Pod, node and disk failures that a quorum survives, and drains.

pub mod disk;
pub mod drains;
pub mod fence;
pub mod large_store;
pub mod liveness;
pub mod pods;
pub mod replace;
pub mod stalled_disk;
