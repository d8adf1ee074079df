//! Runs `taskstore` processes on loopback addresses, for the member and relay tests, the benchmarks, the soak test and
//! the PGO training.
//!
//! A `Cluster` does what the operator does: it starts and kills `members`, formats them and changes their membership
//! over the `admin` port, reads their `status`, takes a `backup` and promotes a `standby`. It can partition them with
//! `proxies`. A `Dev` is one `taskstore dev`.

mod admin;
mod backup;
mod clients;
mod dev;
pub mod link;
mod members;
mod network;
mod process;
mod proxies;
mod standby;
mod status;
mod wait;

pub use backup::Bucket;
pub use clients::{SERVER_NAME, endpoints, http_get};
pub use dev::Dev;
pub use members::{Cluster, Member, member_id};
pub use network::Network;
pub use process::{Process, Signal};
pub use status::status;
pub use wait::{POLL_INTERVAL, eventually};
