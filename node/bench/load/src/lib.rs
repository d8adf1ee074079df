//! Puts load on a store, for `taskstore bench`, the stories, the demo and the comparison with Redis.
//!
//! - `clients`: measures clients that send their next request as soon as the last one is answered.
//! - `work`: producers and workers that go on through failures, with a `ledger` of what the store has acknowledged.
//! - `queue`: the calls that all of them make.

pub mod clients;
pub mod ledger;
pub mod queue;
pub mod work;
