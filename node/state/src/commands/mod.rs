//! The commands in the Raft log, and what applying each one does.
//!
//! Creates, settles and extends run in two steps: `check` plans without changing anything, and `act` carries out the
//! plan and cannot fail. This lets a transaction check all of its effects before it applies any.

mod actions;
mod apply;
mod attempts;
mod authorization;
mod capacity;
mod claim;
mod command;
mod create;
mod demand;
mod eviction;
mod feature_level;
mod incarnation;
mod isolation;
mod legacy_eviction;
mod length_limits;
mod linked_batch;
mod lost_payloads;
mod members;
mod outcome;
mod queue_settings;
mod retention;
mod schedules;
mod settle;
mod split;
mod takeover;
mod timers;
mod transaction;
mod unhandled;
mod weight;

pub use self::actions::*;
pub use self::apply::*;
pub use self::claim::*;
pub use self::command::*;
pub use self::create::*;
pub use self::legacy_eviction::*;
pub use self::members::*;
pub use self::outcome::*;
pub use self::queue_settings::*;
pub use self::schedules::*;
pub use self::settle::*;
pub use self::split::*;
pub use self::takeover::*;
pub use self::timers::*;
pub use self::transaction::*;
pub use self::weight::*;
