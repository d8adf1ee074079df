//! `taskstore bench`: measures the store on this machine, and what its disk can do.
//!
//! Without `--existing` it starts three real members of this binary, with TLS between them and on the client port.
//! Their directory is removed at the end.

mod disk;
mod http;
mod load;
mod report;
mod scrape;
mod store;
mod suite;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, ValueEnum};
use serde::Serialize;
use tracing::subscriber::NoSubscriber;

use super::store::Store;

#[derive(Debug, Clone, Args)]
pub struct BenchArgs {
    /// Measures the store at --endpoint instead of starting one.
    #[arg(long)]
    pub existing: bool,
    #[command(flatten)]
    pub store: Store,
    /// Folder for the members' data, which must be on a disk, not in memory.
    #[arg(long, default_value = "/var/tmp")]
    pub dir: PathBuf,
    /// Duration of each row, in seconds.
    #[arg(long, default_value_t = 10)]
    pub seconds: u64,
    /// Size of each task's payload.
    #[arg(long, default_value_t = 1_024)]
    pub payload_bytes: usize,
    /// Numbers of clients at a time. The cycle row and the batch row run once for each.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 16, 64, 256])]
    pub clients: Vec<usize>,
    /// Number of tasks in one batch of the batched rows.
    #[arg(long, default_value_t = 100)]
    pub batch: usize,
    /// Rows to run.
    #[arg(long, value_delimiter = ',', value_enum,
          default_values_t = [Row::Create, Row::Cycle, Row::Batch, Row::Snapshot, Row::LeaderKill])]
    pub rows: Vec<Row>,
    /// Number of pending tasks in the volume row and the backup row.
    #[arg(long, default_value_t = 1_000_000)]
    pub tasks: usize,
    /// Folder for the bucket of the backup row. Best on another disk or in memory, because a real bucket is
    /// elsewhere too. By default it is next to the members' data.
    #[arg(long)]
    pub bucket_dir: Option<PathBuf>,
    /// Duration of the steady row, in minutes.
    #[arg(long, default_value_t = 10)]
    pub minutes: u64,
    /// Protocols that the clients use.
    #[arg(long, value_delimiter = ',', value_enum, default_values_t = [Protocol::Grpc])]
    pub protocols: Vec<Protocol>,
    /// Lets all clients be tasks of one program that share a client, instead of programs with a client each.
    #[arg(long)]
    pub shared_client: bool,
    /// Sends each complete together with the next claim, as workers do. Only gRPC can.
    #[arg(long, conflicts_with = "protocols")]
    pub together: bool,
    /// Gives the new store rules of who may do what. The clients show the token of a ServiceAccount.
    #[arg(long, conflicts_with = "existing")]
    pub rules: bool,
    /// Prints one JSON object per row instead of the table.
    #[arg(long)]
    pub json: bool,
    /// Keeps the members' directory, with their logs.
    #[arg(long)]
    pub keep: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Row {
    /// One client creates one task at a time, at the leader and at a follower.
    Create,
    /// Create, claim and complete, one task per call.
    Cycle,
    /// Create, claim and complete in batches.
    Batch,
    /// Creates while the leader cuts a snapshot.
    Snapshot,
    /// Creates while the leader is killed: the longest time without an acknowledgement.
    LeaderKill,
    /// Many pending tasks: memory, disk, restarts, claims and snapshots. Runs on a store of its own.
    Volume,
    /// Create, claim and complete in batches for minutes, to see whether memory and disk use stay flat. Runs on a
    /// store of its own.
    Steady,
    /// Backup, drill and restore of many pending tasks, and log shipping, while tasks are created. Runs on a store
    /// of its own.
    Backup,
}

impl Row {
    /// Returns whether the row needs a store of its own. Its tasks would slow down the next rows, and tasks of
    /// other rows would distort its figures.
    fn wants_own_store(self) -> bool {
        matches!(self, Row::Volume | Row::Steady | Row::Backup)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    Grpc,
    Http,
}

pub async fn run(args: BenchArgs) -> anyhow::Result<ExitCode> {
    // The clients of HTTP need one, whether their calls are encrypted or not.
    let _ = rustls::crypto::ring::default_provider().install_default();
    // Most programs have a subscriber. Without any, libraries would format spans for the `log` crate.
    let _ = tracing::subscriber::set_global_default(NoSubscriber::default());
    tokio::select! {
        done = suite::run(args) => done.map(|()| ExitCode::SUCCESS),
        _ = tokio::signal::ctrl_c() => Ok(ExitCode::from(130)),
    }
}
