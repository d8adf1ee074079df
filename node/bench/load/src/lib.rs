//! The load generator of the benchmarks, the soak test, the member and e2e tests and the demo.
//!
//! - `clients`: runs closed-loop clients and measures throughput and latency.
//! - `backlog`: compares a queue's speed with and without a backlog in another.
//! - `arrivals`: measures create latency at a fixed rate.
//! - `work`: producers and workers that keep going through failures.
//! - `ledger`: records what the store acknowledged, and reports a `violation` if its tasks differ.
//! - `queue`: the API calls for one queue.
//! - `echo`: a job for that work, whose payloads and results can be checked too.
//! - `build`: builds the binary to run.

pub mod arrivals;
pub mod backlog;
pub mod build;
pub mod clients;
pub mod echo;
pub mod ledger;
pub mod queue;
pub mod violation;
pub mod work;
