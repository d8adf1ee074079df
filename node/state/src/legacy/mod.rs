//! What only feature levels 1 to 4 read, write and hash. It is frozen: stored data must open in every later release.

mod creates;
mod messages;
mod responses;

pub use self::creates::*;
pub(crate) use self::messages::*;
pub use self::responses::*;
