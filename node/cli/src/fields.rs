//! Command-line flags for API fields. The `settings` crate has their names and notation.

pub mod flags;
pub mod time;
pub mod typed;
