//! The benchmarks behind `taskstore bench`.
//!
//! `run` starts a `store` of three member processes with TLS, unless it is given an existing store. Each of the
//! `scenarios` drives a `workload` against it and prints a `report`. The crates in `cluster/` and `load/` provide the
//! members and the clients.

pub mod disk;
pub mod http;
mod report;
mod scenarios;
pub mod scrape;
pub mod store;
mod usage;
mod workload;

use std::fmt::Arguments;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use futures::future::LocalBoxFuture;
use serde::Serialize;
use tracing::subscriber::NoSubscriber;

use taskstore_api::Endpoints;

/// A store that the benchmark does not start itself.
pub struct ExistingStore {
    pub endpoints: Endpoints,
    pub token_file: Option<PathBuf>,
}

/// Prints one line of results.
pub type PrintLine = fn(Arguments);

#[derive(Debug, Clone, Args)]
pub struct Options {
    /// Directory for the members' data. Must be on a disk, not tmpfs.
    #[arg(long, default_value = "/var/tmp")]
    pub dir: PathBuf,
    /// Number of members to start.
    #[arg(long, default_value_t = store::MEMBERS_DEFAULT, value_parser = clap::value_parser!(u64).range(1..=3))]
    pub members: u64,
    /// Initial size of each member's log. The empty store of the depth scenario keeps the default.
    #[arg(long)]
    pub log_budget_bytes: Option<u64>,
    /// Duration of each scenario, in seconds.
    #[arg(long, default_value_t = 10)]
    pub seconds: u64,
    /// Payload size of each task.
    #[arg(long, default_value_t = 1_024)]
    pub payload_bytes: usize,
    /// Numbers of concurrent clients. The cycle and batch scenarios run once for each.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 16, 64, 256])]
    pub clients: Vec<usize>,
    /// Tasks per batch in the batched scenarios.
    #[arg(long, default_value_t = 100)]
    pub batch: usize,
    /// Scenarios to run.
    #[arg(long, value_delimiter = ',', value_enum,
          default_values_t = [Scenario::Create, Scenario::Cycle, Scenario::Batch, Scenario::Snapshot, Scenario::LeaderKill])]
    pub scenarios: Vec<Scenario>,
    /// Backlog size in the volume, depth, backup, standby and split scenarios.
    #[arg(long, default_value_t = 1_000_000)]
    pub tasks: usize,
    /// Directory that stands in for the bucket in the backup scenario, ideally on another disk or tmpfs. The default is
    /// next to the members' data.
    #[arg(long)]
    pub bucket_dir: Option<PathBuf>,
    /// Duration of the steady scenario, in minutes.
    #[arg(long, default_value_t = 10)]
    pub minutes: u64,
    /// Client protocols.
    #[arg(long, value_delimiter = ',', value_enum, default_values_t = [Protocol::Grpc])]
    pub protocols: Vec<Protocol>,
    /// Share one client and its connections, like concurrent tasks in one process.
    #[arg(long)]
    pub shared_client: bool,
    /// Pipeline each complete with the next claim, as workers do. gRPC only.
    #[arg(long, conflicts_with = "protocols")]
    pub pipeline: bool,
    /// Enable authorization. Clients authenticate with a ServiceAccount token.
    #[arg(long)]
    pub rbac: bool,
    /// Print one JSON object per result instead of a table.
    #[arg(long)]
    pub json: bool,
    /// Keep the members' data and logs afterwards.
    #[arg(long)]
    pub keep: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Scenario {
    /// One client creates one task at a time, at the leader and at a follower.
    Create,
    /// Create, claim and complete, one task per call.
    Cycle,
    /// Create, claim and complete in batches.
    Batch,
    /// Create latency while the leader takes snapshots.
    Snapshot,
    /// Failover time: the longest write gap after the leader is killed.
    LeaderKill,
    /// Memory, disk, restarts, claims and snapshots with a large backlog.
    Volume,
    /// Throughput, disk writes and latency of 16 KiB tasks, with and without a 2 GiB backlog in another queue.
    Backlog,
    /// Throughput and latency of a queue with a large backlog, beside an empty store, over whole checkpoint intervals.
    Depth,
    /// Throughput, memory and disk usage over time, with a constant backlog.
    Steady,
    /// Backup, restore test, restore and log shipping with a large backlog, under load.
    Backup,
    /// A standby's lag at 1,000 tasks a second, then a switchover and a failover with a large backlog.
    Standby,
    /// The write pause while a namespace with a large backlog moves to a new store, and in a namespace that stays.
    Split,
    /// Latency of 1,000 creates of 16 KiB a second, while a backlog grows, drains, is backed up and goes to a new member.
    Arrivals,
    /// The first phase of `arrivals`.
    Growth,
}

impl Scenario {
    fn needs_local_cluster(self) -> bool {
        !matches!(self, Scenario::Create | Scenario::Cycle | Scenario::Batch)
    }

    /// Whether the scenario must not share a store, because leftover tasks would distort the results.
    fn needs_fresh_store(self) -> bool {
        matches!(
            self,
            Scenario::Volume
                | Scenario::Backlog
                | Scenario::Depth
                | Scenario::Steady
                | Scenario::Backup
                | Scenario::Standby
                | Scenario::Split
                | Scenario::Arrivals
                | Scenario::Growth
        )
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    Grpc,
    Http,
}

/// Runs the selected scenarios. A local cluster runs the current executable, which must be `taskstore`.
///
/// An unboxed future would be compiled in the caller's crate, which images optimise for size.
pub fn run(
    options: Options,
    existing: Option<ExistingStore>,
    print: PrintLine,
) -> LocalBoxFuture<'static, anyhow::Result<()>> {
    // Match real applications: without any subscriber, libraries format spans for the `log` crate.
    let _ = tracing::subscriber::set_global_default(NoSubscriber::default());
    Box::pin(scenarios::run(options, existing, print))
}
