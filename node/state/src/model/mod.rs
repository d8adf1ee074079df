//! The values and rows that make up the state. Nothing here depends on `State`.

mod access;
mod clocks;
mod direction;
pub mod encoded;
mod id;
mod limits;
mod meta;
mod numbers;
mod ownership;
mod queue;
mod queue_settings;
mod rate_limit;
mod record;
mod rejection;
mod schedule;
mod takeover;
mod task;

pub use self::access::*;
pub use self::clocks::*;
pub(crate) use self::direction::*;
pub use self::encoded::Encoded;
pub use self::id::*;
pub use self::limits::*;
pub use self::meta::*;
pub use self::numbers::*;
pub use self::ownership::*;
pub use self::queue::*;
pub use self::queue_settings::*;
pub use self::rate_limit::*;
pub use self::record::*;
pub use self::rejection::*;
pub use self::schedule::*;
pub use self::takeover::*;
pub use self::task::*;
pub use taskstore_proto::level::{Feature, Level};
