//! `taskstore bench`: connects the `bench` crate to the CLI's connection options and output.

use std::process::ExitCode;

use clap::Args;

use super::output::stdout_line;
use bench::ExistingStore;
use taskstore_connection::Connection;

#[derive(Debug, Clone, Args)]
pub struct BenchArgs {
    /// Benchmark the store at --endpoint instead of starting one.
    #[arg(long, conflicts_with = "rbac")]
    pub existing: bool,
    #[command(flatten)]
    pub options: bench::Options,
    #[command(flatten, next_help_heading = "Connection options")]
    pub connection: Connection,
}

pub async fn run(args: BenchArgs) -> anyhow::Result<ExitCode> {
    let mut existing = None;
    if args.existing {
        existing = Some(ExistingStore {
            endpoints: args.connection.reachable_endpoints().await?,
            token_file: args.connection.token_file,
        });
    }
    tokio::select! {
        done = bench::run(args.options, existing, stdout_line) => done.map(|()| ExitCode::SUCCESS),
        _ = tokio::signal::ctrl_c() => Ok(ExitCode::from(130)),
    }
}
