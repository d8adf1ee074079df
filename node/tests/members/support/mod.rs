//! What the tests share: a cluster, `taskstore dev` with the CLI, common requests, standbys and a load.

mod cli;
mod cluster;
mod hashes;
mod load;
mod requests;
mod standby;
mod tmpfs;

use std::time::Duration;

use ::cluster::Bucket;

pub use self::cli::*;
pub use self::cluster::*;
pub use self::hashes::*;
pub use self::load::*;
pub use self::requests::*;
pub use self::standby::*;
pub use self::tmpfs::*;

pub const TASKSTORE: &str = env!("CARGO_BIN_EXE_taskstore");
/// A binary that simulates the next version.
pub const NEXT_VERSION: &str = env!("CARGO_BIN_EXE_taskstore-next-version");
/// A binary with bugs that tasks of certain kinds trigger.
pub const FAULTY: &str = env!("CARGO_BIN_EXE_taskstore-faulty");
/// The limit for every wait. It is generous, because the machine may be busy with other work.
pub const TIMEOUT: Duration = Duration::from_secs(60);

pub fn new_bucket() -> Bucket {
    Bucket::new_in(&std::env::temp_dir()).unwrap()
}
