//! Serves client requests on a member: routes them to the leader, batches commands into log entries, and holds long
//! polls.
//!
//! ```text
//! service ─▶ gate ─┬─ router ─┬─ on a follower: peer ─▶ the leader's service
//!                  │          └─ leader ─┬─ read ─▶ reader ─▶ state
//!                  │                     ├─ write ─▶ proposer ─▶ Raft log ─▶ state
//!                  │                     └─ wait in claims or long_poll, then write
//!                  └─ local: wait in long_poll, then read or search
//! ```
//!
//! The servers call [`authorization`] first. The [`gate`] decides whether this member may serve. In the background,
//! `ticker` and `leader::schedules` propose what is due, [`clock`] timestamps the entries, and [`snapshots`] compacts
//! the log.
//!
//! A follower retries when nothing was appended, and also when the outcome is unknown, because requests are idempotent:
//! a create by its task id, a claim by its claim id, a settle by its lease token, and a transaction by its request id.
//! Callers see a failover as a slow response, and get an error only if no leader is elected in time.

pub mod authorization;
mod backend;
mod bulk;
mod capacity;
mod claims;
pub mod clock;
mod error;
mod fast_map;
pub mod gate;
mod leader;
pub mod level;
mod local;
mod lock;
mod long_poll;
mod members;
pub mod metrics;
pub mod peer;
pub mod pool;
pub mod proposer;
mod reader;
pub mod recent_stats;
pub mod repair;
pub mod request;
pub mod resources;
mod router;
pub mod schedules;
mod searcher;
mod service;
pub mod snapshots;
mod space;
#[cfg(feature = "testing")]
pub mod testing;
#[cfg(test)]
mod tests;
mod ticker;
mod workers;

pub use self::backend::{AccessRules, Backend};
pub use self::request::Origin;
pub use self::service::Service;
