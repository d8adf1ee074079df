//! The formats and texts of feature levels 1 to 4. They are frozen, because every later release must read stored data.

mod creates;
mod messages;

pub use self::creates::*;
pub(crate) use self::messages::*;
