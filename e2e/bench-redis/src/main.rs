//! `cargo xtask bench-redis`: compares TaskStore with Redis and two replicas, in alternating runs on this machine.
//!
//! Both replicate each write to a quorum before they respond. Each client creates, claims and completes one task at a
//! time on its own connection. Only the ratio is meaningful, because both results depend on the machine.

mod arrivals;
mod backlog;
mod baseline;
mod rbac;
mod records;
mod servers;

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use clap::{Parser, Subcommand};
use load::build;
use serde::Deserialize;
use tokio::process::Command;

use self::servers::Transport;

/// Compare TaskStore's throughput with that of Redis with two replicas.
#[derive(Parser, Debug)]
#[command(bin_name = "cargo xtask bench-redis")]
struct Options {
    /// Numbers of concurrent clients, each measured separately.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 16, 64, 256])]
    clients: Vec<usize>,
    /// Runs per system and number of clients. The median is reported.
    #[arg(long, global = true, default_value_t = 3)]
    rounds: usize,
    /// Duration of each run, in seconds.
    #[arg(long, global = true, default_value_t = 5)]
    seconds: u64,
    /// Payload size of each task.
    #[arg(long, default_value_t = 1_024)]
    payload_bytes: usize,
    /// Data directory for both systems. Must be on a disk, not tmpfs.
    #[arg(long, global = true, default_value = "/var/tmp")]
    dir: PathBuf,
    /// A `taskstore` binary to measure instead of building this checkout. Repeat it to compare several.
    #[arg(long, global = true)]
    binary: Vec<PathBuf>,
    /// Compare TaskStore with and without authorization instead, in ten runs.
    #[arg(long, conflicts_with = "rounds")]
    rbac: bool,
    /// Compare the binaries with each other instead, with this many tasks per call. Ratios are relative to the first.
    #[arg(long, conflicts_with = "rbac", value_parser = clap::value_parser!(u32).range(1..))]
    batch: Option<u32>,
    /// Compare one member with one Redis server instead, with and without a 2 GiB backlog in another queue.
    #[arg(long, conflicts_with_all = ["rbac", "batch", "clients", "payload_bytes", "pipeline"])]
    backlog: bool,
    /// Compare their create latency instead, while a backlog grows, drains, is backed up and goes to a new follower.
    #[arg(long, conflicts_with_all = ["rbac", "batch", "clients", "payload_bytes", "pipeline", "backlog"])]
    arrivals: bool,
    /// Stop after the backlog has grown. On a slow disk that it shares with its primary, a Redis replica may not catch up.
    #[arg(long, requires = "arrivals")]
    growth_only: bool,
    /// Pipeline each complete with the next claim in both systems, as workers do.
    #[arg(long)]
    pipeline: bool,
    /// Extra argument for `taskstore bench`, such as --with=--shared-client.
    #[arg(long, allow_hyphen_values = true)]
    with: Vec<String>,
    #[command(subcommand)]
    suite: Option<Suite>,
}

#[derive(Subcommand, Debug)]
enum Suite {
    /// Compare gets and puts of records with Redis and etcd instead.
    Records(records::Options),
}

/// The result of one run of either system.
#[derive(Clone, Copy, Debug, Deserialize)]
struct Run {
    cycles_per_second: f64,
    /// CPU time of all servers per 1,000 cycles.
    #[serde(rename = "processor_ms_per_1000")]
    cpu_ms_per_1000: f64,
}

#[tokio::main]
async fn main() -> Result<()> {
    let options = &Options::parse();
    ensure!(options.rounds > 0, "--rounds must be greater than 0");
    let has_redis = !options.rbac && options.batch.is_none();
    if has_redis {
        let version = output(Command::new("redis-server").arg("--version")).await;
        version
            .context("redis-server is required; on Debian, run `apt-get install redis-server`")?;
    }
    let binaries = match options.binary.is_empty() {
        true => vec![build::as_in_image("taskstore").await?],
        false => options.binary.clone(),
    };
    if let Some(Suite::Records(suite)) = &options.suite {
        return records::compare(&binaries, options, suite).await;
    }
    if options.backlog {
        return backlog::compare(&binaries, options).await;
    }
    if options.arrivals {
        return arrivals::compare(&binaries, options).await;
    }
    if options.rbac {
        return rbac::compare(&binaries[0], options).await;
    }
    println!(
        "{:>7}  {:<32} {:>9} {:>8} {:>14}",
        "clients", "", "cycles/s", "ratio", "CPU ms/1,000"
    );
    for clients in &options.clients {
        let (mut redis, mut redis_tls) = (Vec::new(), Vec::new());
        let mut own = vec![Vec::new(); binaries.len()];
        for _ in 0..options.rounds {
            if has_redis {
                redis.push(baseline::run(options, *clients, Transport::Plain).await?);
                redis_tls.push(baseline::run(options, *clients, Transport::Tls).await?);
            }
            for (binary, runs) in binaries.iter().zip(&mut own) {
                runs.push(taskstore(binary, options, *clients, &[]).await?);
            }
        }
        let reference = median(if has_redis { &redis } else { &own[0] });
        if has_redis {
            print_row(*clients, "Redis, 2 replicas", reference, reference);
            print_row(
                *clients,
                "Redis, 2 replicas, TLS",
                median(&redis_tls),
                reference,
            );
        }
        for (binary, runs) in binaries.iter().zip(&own) {
            let name = match binaries.len() {
                1 => "TaskStore, three members".to_owned(),
                _ => binary.display().to_string(),
            };
            print_row(*clients, &name, median(runs), reference);
        }
    }
    Ok(())
}

fn print_row(clients: usize, name: &str, run: Run, baseline: Run) {
    let ratio = run.cycles_per_second / baseline.cycles_per_second;
    let name = &name[name.ceil_char_boundary(name.len().saturating_sub(32))..];
    println!(
        "{clients:>7}  {name:<32} {:>9.0} {ratio:>8.2} {:>14.0}",
        run.cycles_per_second, run.cpu_ms_per_1000
    );
}

/// Returns the run with the median throughput.
fn median(runs: &[Run]) -> Run {
    let mut runs = runs.to_vec();
    runs.sort_by(|a, b| a.cycles_per_second.total_cmp(&b.cycles_per_second));
    runs[runs.len() / 2]
}

async fn taskstore(binary: &Path, options: &Options, clients: usize, more: &[&str]) -> Result<Run> {
    let mut bench = Command::new(binary);
    bench.args(["bench", "--json"]);
    match options.batch {
        Some(tasks) => bench.args(["--scenarios=batch", &format!("--batch={tasks}")]),
        None => bench.arg("--scenarios=cycle"),
    };
    bench
        .arg(format!("--clients={clients}"))
        .arg(format!("--seconds={}", options.seconds))
        .arg(format!("--payload-bytes={}", options.payload_bytes))
        .arg("--dir")
        .arg(&options.dir)
        .args(options.pipeline.then_some("--pipeline"))
        .args(&options.with)
        .args(more);
    let text = output(&mut bench).await?;
    serde_json::from_str(&text).with_context(|| format!("cannot parse {text:?}"))
}

/// Returns the command's stdout. Its stderr is passed through.
async fn output(command: &mut Command) -> Result<String> {
    let name = command.as_std().get_program().display().to_string();
    let child = command.stdout(Stdio::piped()).spawn();
    let child = child.with_context(|| format!("cannot run {name}"))?;
    let output = child.wait_with_output().await?;
    ensure!(output.status.success(), "{name} failed: {}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}
