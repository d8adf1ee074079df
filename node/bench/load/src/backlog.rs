//! Measures a busy queue before and after another queue gets a backlog that nobody touches.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::clients::{Client, paced, run_around, run_for, written_bytes};

pub const CLIENTS: usize = 4;
pub const BATCH: usize = 20;
pub const PAYLOAD_BYTES: usize = 16 << 10;
pub const BACKLOG_TASKS: usize = (2 << 30) / PAYLOAD_BYTES;
/// The fixed arrival rate at which latency is measured.
const TASKS_PER_SECOND: u32 = 1_000;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Comparison {
    pub without_backlog: Sample,
    pub with_backlog: Sample,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Sample {
    pub tasks_per_second: f64,
    /// Disk writes of each server.
    pub written_per_payload_byte: f64,
    pub create_p50_ms: f64,
    pub create_p99_ms: f64,
}

/// `clients` returns `CLIENTS` that create, claim and complete a `BATCH` in each step. `fill` creates the backlog.
pub async fn compare<C: Client>(
    clients: impl AsyncFn() -> Result<Vec<C>>,
    fill: impl Future<Output = Result<()>>,
    time: Duration,
    servers: &[u32],
) -> Result<Comparison> {
    // A new store first has to allocate its files, which would flatter the comparison.
    run_for(clients().await?, time, servers).await?;
    let without_backlog = sample(&clients, time, servers).await?;
    fill.await?;
    let with_backlog = sample(&clients, time, servers).await?;
    Ok(Comparison {
        without_backlog,
        with_backlog,
    })
}

async fn sample<C: Client>(
    clients: impl AsyncFn() -> Result<Vec<C>>,
    time: Duration,
    servers: &[u32],
) -> Result<Sample> {
    let interval = Duration::from_secs(BATCH as u64) / TASKS_PER_SECOND;
    let paced = run_for(paced(clients().await?, interval), time, servers).await?;
    let writes = async {
        let before = written_bytes(servers)?;
        sleep(time).await;
        Ok(written_bytes(servers)?.saturating_sub(before))
    };
    let (busy, written, _) = run_around(clients().await?, Duration::ZERO, writes).await?;
    for run in [&paced, &busy] {
        ensure!(
            run.errors == 0 && run.tasks > 0,
            "{}",
            run.error.as_deref().unwrap_or("no task was completed")
        );
    }
    let ms = |percentile| paced.latency_us.value_at_percentile(percentile) as f64 / 1e3;
    Ok(Sample {
        tasks_per_second: busy.per_second(),
        written_per_payload_byte: written as f64
            / (busy.tasks as usize * PAYLOAD_BYTES * servers.len()) as f64,
        create_p50_ms: ms(50.0),
        create_p99_ms: ms(99.0),
    })
}
