//! Authorization (RBAC): the access rules of a store, and the row that replicates them.
//!
//! Queues and keys that a request names are checked by the member that receives it. For task ids and lists, the request
//! carries its caller, and the state checks them. Without an access row, authorization is disabled.

mod key_range;
mod parse;
mod pattern;
mod permission;
mod policy;
mod row;
pub mod sqs;

pub use self::key_range::*;
pub use self::parse::*;
pub use self::pattern::*;
pub use self::permission::*;
pub use self::policy::*;
pub use self::row::*;
