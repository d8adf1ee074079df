//! The training load for profile-guided optimisation: runs a `taskstore` binary as three members with TLS, and as their
//! client.
//!
//! The compiler optimises code that never runs here for size, so every common request belongs in this load.

mod clients;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use bench::store;
use clap::Parser;
use cluster::{Cluster, Signal};
use load::clients::{Client, run_for};
use taskstore_api::Endpoints;
use tokio::process::Command;

use clients::{HttpWorker, RecordUser, SqsWorker};

/// Arguments of `taskstore bench`. A single client runs longest, because it executes the least code per second.
const BENCHMARKS: [&str; 6] = [
    "--scenarios=cycle --clients=1 --seconds=10",
    "--scenarios=cycle --clients=16,128 --seconds=5",
    "--scenarios=cycle --clients=16 --seconds=1 --pipeline --shared-client",
    "--scenarios=batch --clients=16 --seconds=2",
    "--scenarios=cycle --clients=1,16 --seconds=2 --protocols=http",
    "--scenarios=batch --clients=2 --seconds=1 --protocols=http",
];
const BENCHMARK_WITH_RBAC: &str =
    "--scenarios=cycle --clients=16 --seconds=1 --protocols=grpc,http";
/// Concurrent clients and duration of each load in `clients`.
const CLIENTS: usize = 6;
const DURATION: Duration = Duration::from_secs(3);

/// Run the training load for profile-guided optimisation.
#[derive(Parser)]
struct Arguments {
    /// The `taskstore` binary to train.
    binary: PathBuf,
}

#[tokio::main]
async fn main() -> Result<()> {
    let Arguments { binary } = Arguments::parse();
    let dir = Path::new("/var/tmp");

    let cluster = store::start(&binary, dir, store::MEMBERS_DEFAULT, false).await?;
    for arguments in BENCHMARKS {
        benchmark(&cluster, arguments).await?;
    }
    run("HTTP/JSON", &cluster, HttpWorker::new).await?;
    run("SQS", &cluster, SqsWorker::new).await?;
    run("records", &cluster, RecordUser::new).await?;
    cluster.snapshot(cluster.leader().await?).await?;
    stop(cluster).await?;

    let cluster = store::start(&binary, dir, store::MEMBERS_DEFAULT, true).await?;
    benchmark(&cluster, BENCHMARK_WITH_RBAC).await?;
    stop(cluster).await
}

/// Runs the binary's own benchmark, which trains its client too.
async fn benchmark(cluster: &Cluster, arguments: &str) -> Result<()> {
    let mut bench = Command::new(&cluster.binary);
    bench.envs(cluster.environment().await?);
    bench.args(["bench", "--existing", "--dir"]);
    bench.arg(cluster.dir.path()).args(arguments.split(' '));
    let token_file = store::token_file(cluster);
    if token_file.exists() {
        bench.arg("--token-file").arg(token_file);
    }
    let status = bench.kill_on_drop(true).status().await?;
    ensure!(status.success(), "`bench {arguments}` failed: {status}");
    Ok(())
}

/// Runs numbered clients, spread over the members.
async fn run<C: Client>(
    name: &str,
    cluster: &Cluster,
    new: fn(&Endpoints, usize) -> Result<C>,
) -> Result<()> {
    let mut endpoints = cluster.leader_first().await?;
    let mut clients = Vec::new();
    for number in 0..CLIENTS {
        clients.push(new(&endpoints, number)?);
        endpoints.addresses.rotate_left(1);
    }
    let measured = run_for(clients, DURATION, &[]).await?;
    let (steps, errors) = (measured.tasks, measured.errors);
    let error = measured.error.as_deref().unwrap_or("none");
    let summary = format!("{name}: {steps} steps, {errors} errors, first error: {error}");
    // An election on a busy machine causes a few errors, which do not spoil the profile.
    ensure!(steps > errors, summary);
    println!("{summary}");
    Ok(())
}

/// Shuts the members down gracefully, because a process that is killed writes no profile.
async fn stop(mut cluster: Cluster) -> Result<()> {
    for index in 0..cluster.members.len() {
        cluster.signal(index, Signal::TERM)?;
        let status = cluster.exit(index, cluster.timeout).await?;
        ensure!(status.success(), "a member exited with {status}");
    }
    Ok(())
}
