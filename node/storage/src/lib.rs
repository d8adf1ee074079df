//! A member's storage: the write-ahead log, snapshots and the applied state, behind openraft's storage traits.
//!
//! ```text
//! openraft ─▶ log_store ─▶ log: segment files, one fdatasync per group commit
//!          ─▶ machine ───▶ shared_state: the applied `State` ─▶ snapshot: files for restart, install and backup
//!                            └─▶ tiers: payloads in memory, in a spill (sled) or in payload files
//! ```
//!
//! The log is the source of truth. At startup, `identity` checks that the volume belongs to this member, and `start`
//! decides which snapshot and which part of the log rebuild the state. `rewrite` gives a volume a new identity for a
//! recovery or a restore, and `replica` holds a standby's state until then. Every change to a file is a named `step`,
//! so that tests can crash at each one.

pub mod background;
pub mod codec;
pub mod compaction;
pub mod engine_runtime;
pub mod faults;
pub mod files;
pub mod identity;
pub mod log;
pub mod log_store;
pub mod machine;
pub mod open;
pub mod pacing;
pub mod replica;
pub mod rewrite;
pub mod shared_state;
pub mod snapshot;
pub mod spill;
pub mod start;
pub mod step;
pub mod tiers;
pub mod types;
pub mod version;
pub mod watchdog;

/// The target of the trace event after each applied entry. With it, the states of members can be compared.
pub const APPLIED: &str = "storage::applied";
/// The target of the trace event for each applied membership.
pub const VOTERS: &str = "storage::voters";
/// The target of the trace event when entries must wait for space in the log.
pub const LOG_FULL: &str = "storage::log_full";
