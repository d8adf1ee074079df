//! The training load for profile-guided optimisation: runs a `taskstore` binary as three members with TLS, and as their
//! client.
//!
//! The compiler optimises code that never runs here for size, so every common request belongs in this load.

mod clients;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bench::cluster::LocalCluster;
use clap::Parser;
use load::clients::{Client, run_for};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use taskstore_api::{Endpoints, Pem, Trust};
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

#[derive(Parser)]
struct Defaults {
    #[command(flatten)]
    options: bench::Options,
}

#[tokio::main]
async fn main() -> Result<()> {
    let Arguments { binary } = Arguments::parse();
    // reqwest needs a provider.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let mut options = Defaults::parse_from(["bench"]).options;

    let cluster = LocalCluster::start_with(binary.clone(), &options).await?;
    for arguments in BENCHMARKS {
        benchmark(&binary, &cluster, arguments).await?;
    }
    run("HTTP/JSON", &cluster, HttpWorker::new).await?;
    run("SQS", &cluster, SqsWorker::new).await?;
    run("records", &cluster, RecordUser::new).await?;
    cluster.snapshot_leader().await?;
    stop(cluster).await?;

    options.rbac = true;
    let cluster = LocalCluster::start_with(binary.clone(), &options).await?;
    benchmark(&binary, &cluster, BENCHMARK_WITH_RBAC).await?;
    stop(cluster).await
}

/// Runs the binary's own benchmark, which trains its client too.
async fn benchmark(binary: &Path, cluster: &LocalCluster, arguments: &str) -> Result<()> {
    let endpoints = cluster.endpoints().await?;
    let Trust::Tls {
        ca: Pem::Text(ca),
        server_name: Some(server_name),
        ..
    } = &endpoints.trust
    else {
        bail!("the local cluster has no CA or server name");
    };
    let ca_file = cluster.dir.join("ca.crt");
    std::fs::write(&ca_file, ca)?;
    let mut bench = Command::new(binary);
    bench
        .args(["bench", "--existing"])
        .args(arguments.split(' '))
        .args(["--endpoint", &endpoints.addresses.join(",")])
        .args(["--server-name", server_name]);
    bench.arg("--ca-file").arg(ca_file);
    bench.arg("--dir").arg(&cluster.dir);
    if cluster.has_rbac {
        bench.arg("--token-file").arg(cluster.token_file());
    }
    let status = bench.kill_on_drop(true).status().await?;
    ensure!(status.success(), "`bench {arguments}` failed: {status}");
    Ok(())
}

/// Runs numbered clients, spread over the members.
async fn run<C: Client>(
    name: &str,
    cluster: &LocalCluster,
    new: fn(&Endpoints, usize) -> Result<C>,
) -> Result<()> {
    let mut endpoints = cluster.endpoints().await?;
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
async fn stop(cluster: LocalCluster) -> Result<()> {
    for id in cluster.processes() {
        let pid = Pid::from_raw(id.try_into()?).context("a member has no PID")?;
        kill_process(pid, Signal::TERM)?;
        // A member limits its own shutdown time. The cluster reaps it.
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        let wait = move || waitid(WaitId::Pid(pid), options).map(|ended| ended?.exit_status());
        let status = tokio::task::spawn_blocking(wait).await??;
        ensure!(status == Some(0), "a member exited with status {status:?}");
    }
    Ok(())
}
