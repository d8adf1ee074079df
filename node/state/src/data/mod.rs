//! `State`, and the primitive changes that keep its tables, indexes and hash consistent. Commands are built from these.

mod access;
mod allowance;
mod details;
mod errors;
mod expiration;
mod fixed_limits;
mod group_overrides;
mod group_rate_limit;
mod group_turns;
mod load;
mod namespaces;
mod ownership;
mod queue_settings;
mod rate_limit;
mod recent_writes;
mod records;
mod schedules;
mod state;
mod takeover;
mod tasks;
mod unique_keys;
mod workflows;

pub(crate) use self::allowance::*;
pub use self::fixed_limits::*;
pub use self::load::*;
pub use self::state::*;
pub use self::unique_keys::*;
pub(crate) use self::workflows::*;
