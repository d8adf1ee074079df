//! Log shipping: committed entries in segments in object storage. Each segment contains the hash of the previous one,
//! so that a backup and the log after it can be replayed up to any entry.
//!
//! ```text
//! <prefix>/<cluster id>/<incarnation>/log/<first index>.segment
//!
//! backup at 90 ─▶ 91.segment (91 to 120) ─▶ 121.segment ─▶ 133.segment ─▶ …   a chain
//!                                                backup at 200 ─▶ 201.segment ─▶ …   the next one
//! ```
//!
//! Segments are written with a conditional create. Committed entries are the same on every member, so two members that
//! ship concurrently build one chain: the slower one continues after the other's segment. A chain ends when no member
//! has its next entry any more. A new chain then starts right after a backup.

pub mod chain;
pub mod gaps;
pub(crate) mod prefetch;
pub mod replay;
pub mod segment;
pub mod ship;
