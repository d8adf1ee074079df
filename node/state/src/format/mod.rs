//! The tables of the state, and how their rows are encoded and hashed. Snapshots and backups contain these bytes, so
//! they never change for a released feature level.

mod encode;
mod extras;
mod hash;
mod meta;
mod phase;
mod record;
mod record_order;
mod record_tables;
mod row;
mod table;
mod tables;
mod task;
mod task_table;
mod visits;

pub use self::encode::{DecodeError, encode_into};
pub use self::hash::*;
pub use self::record_order::*;
pub use self::record_tables::*;
pub use self::row::*;
pub use self::table::*;
pub use self::tables::*;
pub use self::task_table::*;
pub(crate) use self::visits::*;
