//! A task: as it is submitted, as it is stored, and as it is returned.

pub mod carried;
mod details;
mod errors;
mod extras;
pub mod failure;
mod legacy_link;
mod new_task;
mod payload;
mod phase;
mod row;
mod seen;
mod start;
mod state;
mod step;
mod times;
mod view;

pub use self::carried::Carried;
pub use self::details::*;
pub use self::errors::*;
pub use self::extras::*;
pub use self::legacy_link::*;
pub use self::new_task::*;
pub use self::payload::*;
pub use self::phase::*;
pub use self::row::*;
pub use self::seen::*;
pub use self::start::*;
pub use self::state::*;
pub use self::step::*;
pub use self::times::*;
pub use self::view::*;
