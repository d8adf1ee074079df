//! The replicated state machine. It is pure: no clock, no randomness, no I/O.
//!
//! Every member calls [`State::apply`] with the same log entries in the same order, and reaches the same state (I2).
//!
//! ```text
//! log entry ─▶ commands ─▶ data ──┬─▶ format: tables, hashed and written to snapshots
//!                                 └─▶ index, queue: derived from the tables
//! read ──────▶ query ─────▶ data
//! ```
//!
//! Imports run one way: `legacy_workflows` ▶ `commands` ▶ `query` ▶ `data` ▶ `index` ▶ `queue` ▶ `format` ▶ `legacy` ▶
//! `model`.

pub mod commands;
pub mod data;
pub mod format;
mod index;
pub mod legacy;
mod legacy_workflows;
pub mod model;
pub mod query;
mod queue;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
pub mod validate;

pub use self::data::State;
