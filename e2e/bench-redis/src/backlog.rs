//! Compares one member with one Redis server, each with and without a backlog in another queue.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Result;
use load::backlog::{self, BACKLOG_TASKS, BATCH, CLIENTS, Comparison, PAYLOAD_BYTES};
use load::clients::{Client, Step};
use redis::aio::MultiplexedConnection;
use redis::{Direction, pipe};
use serde::de::DeserializeOwned;
use tokio::process::Command;

use super::baseline::{RUNNING, WAITING};
use super::servers::{Servers, Transport};
use super::{Options, output};

pub async fn compare(binaries: &[PathBuf], options: &Options) -> Result<()> {
    println!("backlog   tasks/s  ratio  written/byte  p50 ms  p99 ms");
    for _ in 0..options.rounds {
        print("Redis", redis(options).await?);
        for binary in binaries {
            print(
                &binary.display().to_string(),
                one_member(binary, "backlog", options).await?,
            );
        }
    }
    Ok(())
}

fn print(name: &str, result: Comparison) {
    for (backlog, sample) in [
        ("none", result.without_backlog),
        ("2 GiB", result.with_backlog),
    ] {
        println!(
            "{backlog:<7} {:>9.0} {:>6.2} {:>13.2} {:>7.1} {:>7.1}  {name}",
            sample.tasks_per_second,
            sample.tasks_per_second / result.without_backlog.tasks_per_second,
            sample.written_per_payload_byte,
            sample.create_p50_ms,
            sample.create_p99_ms
        );
    }
}

/// Runs a scenario of `taskstore bench`, and returns its report.
pub async fn one_member<T: DeserializeOwned>(
    binary: &Path,
    scenario: &str,
    options: &Options,
) -> Result<T> {
    let mut bench = Command::new(binary);
    bench
        .args([
            "bench",
            "--json",
            "--scenarios",
            scenario,
            "--members=1",
            "--dir",
        ])
        .arg(&options.dir);
    bench
        .arg(format!("--seconds={}", options.seconds))
        .args(&options.with);
    Ok(serde_json::from_str(&output(&mut bench).await?)?)
}

async fn redis(options: &Options) -> Result<Comparison> {
    let servers = Servers::start(&options.dir, 0, Transport::Plain).await?;
    let batch = vec![random_payload(); BATCH];
    let workers = async || {
        let mut workers = Vec::new();
        for number in 0..CLIENTS {
            workers.push(Worker::new(&servers, number, batch.clone()).await?);
        }
        Ok(workers)
    };
    let fill = async {
        let mut connection = servers.connect().await?;
        for _ in 0..BACKLOG_TASKS / BATCH {
            pipe()
                .lpush("backlog", &batch)
                .exec_async(&mut connection)
                .await?;
        }
        Ok(())
    };
    backlog::compare(
        workers,
        fill,
        Duration::from_secs(options.seconds),
        &servers.pids(),
    )
    .await
}

/// Redis compresses what it rewrites, so repeated bytes would make its backlog almost free.
pub fn random_payload() -> Vec<u8> {
    Vec::from_iter(std::iter::repeat_with(|| fastrand::u8(..)).take(PAYLOAD_BYTES))
}

pub struct Worker {
    connection: MultiplexedConnection,
    /// A list of its own, so that completing a batch does not write the payloads again.
    running: String,
    /// The tasks to create before each claim, if any.
    batch: Vec<Vec<u8>>,
}

impl Worker {
    pub async fn new(servers: &Servers, number: usize, batch: Vec<Vec<u8>>) -> Result<Worker> {
        Ok(Worker {
            connection: servers.connect().await?,
            running: format!("{RUNNING}-{number}"),
            batch,
        })
    }
}

impl Client for Worker {
    async fn step(&mut self) -> Result<Step> {
        let (connection, begin) = (&mut self.connection, Instant::now());
        if !self.batch.is_empty() {
            pipe()
                .lpush(WAITING, &self.batch)
                .exec_async(connection)
                .await?;
        }
        let took = begin.elapsed();
        let mut claim = pipe();
        for _ in 0..BATCH {
            claim.lmove(WAITING, &self.running, Direction::Right, Direction::Left);
        }
        let claimed: Vec<Option<Vec<u8>>> = claim.query_async(connection).await?;
        pipe().del(&self.running).exec_async(connection).await?;
        Ok(Step {
            tasks: claimed.iter().flatten().count() as u64,
            took,
        })
    }
}
