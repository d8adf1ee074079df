//! The state of the store and its rules: pure values, no clock, no randomness, no I/O.
//!
//! `State::apply(at, entry)` is the only way in which state changes; every member runs it on the same
//! entries in the same order and comes to the same state (I2).
//!
//! ```text
//! entry ─▶ time (clocks, what is due) ─▶ create · claim · settle · write · schedule · members ─▶ outcomes
//!                      └──────────────┬─────────────┘
//!                                     ▼
//!                state: tables (persistent maps, copied in O(1), hashed)
//!                       index (orders and look-ups, rebuilt from the tables)
//! ```
//!
//! Creates, settles and extends have two parts: `check` decides and changes nothing, `act` does what was decided and
//! cannot fail. So a write can check several of them before the first acts.

pub mod access;
mod apply;
pub mod clocks;
pub mod command;
pub mod creates;
pub mod encoded;
pub mod hash;
pub mod id;
pub mod load;
mod members;
mod names;
pub mod numbers;
pub mod old;
mod raise;
pub mod record;
mod rewrite;
pub mod row;
pub mod schedule;
pub mod table;
pub mod tables;
pub mod task;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
pub mod validate;

pub use self::apply::{At, Bounds, FEATURE_LEVEL, Fatal, PayloadEffect, State};
