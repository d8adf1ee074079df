//! The load generator behind the benchmarks, the e2e tests and the demo.
//!
//! - `clients`: runs closed-loop clients and measures throughput and latency.
//! - `work`: producers and workers that keep going through failures, with a `ledger` of acknowledged writes.
//! - `queue`: the API calls that both use.
//! - `proxies`: network partitions between local members.
//! - `build`: builds the binary to run.

pub mod build;
pub mod clients;
pub mod ledger;
pub mod proxies;
pub mod queue;
pub mod work;
