//! Workloads that overload a store, for the memory tests and the soak test. They panic on an unexpected response.

pub mod bursts;
pub mod conflicts;
pub mod connections;
pub mod tenant;
pub mod workloads;
