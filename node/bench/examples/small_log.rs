//! Measures what the default log costs a store that has outgrown it. Its argument is the path of a `taskstore` binary,
//! and the backlog needs `TASKSTORE_MEMORY_LIMIT=8Gi`.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bytes::Bytes;
use cluster::Cluster;
use load::clients::{Client, Step, run_for};
use load::queue::Queue;
use taskstore_api::{TaskStoreClient, v1};

const BACKLOG_TASKS: usize = 8_000_000;
const BACKLOG_BATCH: usize = 1_000;
const PAYLOAD_BYTES: usize = 16 << 10;
const BATCH: usize = 20;
const WORKERS: usize = 4;

#[tokio::main]
async fn main() -> Result<()> {
    let binary = std::env::args_os()
        .nth(1)
        .context("usage: small_log TASKSTORE")?;
    let dir = tempfile::tempdir_in("/var/tmp")?;
    let mut cluster = Cluster::new(Path::new(&binary), dir, "small-log")?;
    cluster.add_founders(1)?;
    cluster.bootstrap().await?;
    let client = TaskStoreClient::connect(&cluster.endpoints(&[0]))?;
    let queue = |name: String| Queue {
        client: client.clone(),
        namespace: "bench".into(),
        name,
    };
    // Each measurement spans several checkpoints.
    for (backlog, seconds) in [(0, 20), (BACKLOG_TASKS, 120)] {
        for _ in 0..backlog / BACKLOG_BATCH {
            let tasks = vec![v1::NewTask::default(); BACKLOG_BATCH];
            queue("backlog".into()).create(tasks).await?;
        }
        let workers = (0..WORKERS).map(|number| Worker(queue(format!("busy-{number}"))));
        let load = run_for(workers.collect(), Duration::from_secs(seconds), &[]).await?;
        println!(
            "beside {backlog} tasks: {:.0} tasks/s with a p99 of {} ms and {} errors",
            load.per_second(),
            load.latency_us.value_at_quantile(0.99) / 1_000,
            load.errors,
        );
    }
    Ok(())
}

struct Worker(Queue);

impl Client for Worker {
    async fn step(&mut self) -> Result<Step> {
        let (queue, began) = (&self.0, Instant::now());
        let task = v1::NewTask {
            payload: vec![b'x'; PAYLOAD_BYTES].into(),
            ..Default::default()
        };
        let claim = v1::ClaimRequest {
            tasks_max: BATCH as u32,
            ..Default::default()
        };
        queue.create(vec![task; BATCH]).await?;
        queue
            .complete(queue.claim(claim).await?, |_| Bytes::new())
            .await?;
        Ok(Step {
            tasks: BATCH as u64,
            took: began.elapsed(),
        })
    }
}
