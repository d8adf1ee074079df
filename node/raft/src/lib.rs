//! Replication: runs openraft over `storage` and our own peer transport.
//!
//! ```text
//! service ─▶ consensus ─▶ openraft ─▶ storage (log, state machine)
//!                           │   ▲
//!                     network   handler
//!                           ▼   │
//!                         transport ◀─ mTLS ─▶ other members
//! ```
//!
//! `engine` starts all of this. The rest of a member uses `consensus` for proposals, linearizable reads and guarded
//! `membership` changes. `failover` shortens the election after a leader's process dies, and `liveness` adapts elections
//! to a slow or stalled disk. Only this crate and `storage` use openraft's API.

pub mod certs;
pub mod config;
pub mod consensus;
pub mod engine;
mod failover;
pub mod handler;
pub mod inspect;
pub mod leader;
pub mod liveness;
pub mod loopback;
pub mod membership;
pub mod network;
pub mod probation;
mod proposal;
mod read;
mod role;
mod snapshots;
pub mod transport;
pub mod view;

/// A log filter that hides the engine's messages for every step (info) and every lost heartbeat (warn).
pub const QUIET: &str = "openraft=warn,openraft::core::heartbeat=error";

/// The target of the trace event when a member becomes the leader, and when its membership changes while it leads.
pub const LEADING: &str = "raft::leading";
/// The target of the trace event when a leader begins to change the voters.
pub const SETTING_VOTERS: &str = "raft::setting_voters";

#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
