//! `State`, and the primitive changes that keep its tables, indexes and hash consistent. Commands are built from these.

mod access;
mod allowance;
mod charges;
mod details;
mod errors;
mod expiration;
mod fixed_limits;
mod group_overrides;
mod group_rate_limit;
mod housekeeping;
mod links;
mod load;
mod membership;
mod namespaces;
mod ownership;
mod queue_settings;
mod rate_limit;
mod recent_writes;
mod records;
mod results;
mod schedules;
mod state;
mod steps;
mod takeover;
mod tasks;
mod unique_keys;
mod workflows;

pub(crate) use self::allowance::*;
pub use self::fixed_limits::*;
pub use self::links::*;
pub use self::load::*;
pub use self::state::*;
