//! What a large backlog costs the queue that has it. Checkpoints cost the most, so each round ends with one.

use std::time::{Duration, Instant};

use anyhow::Context;
use cluster::Cluster;
use load::clients::{Measured, cpu_time};
use serde_json::{Value, json};

use super::{BACKGROUND_CLIENTS, Runner, ms, start_store};
use crate::report::Report;
use crate::scrape::{CHECKPOINTS, gauge};
use crate::workload::{Kind, Workload};
use crate::{Options, usage};

const ROUNDS: usize = 3;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Runner {
    pub(super) async fn depth(&mut self) -> anyhow::Result<()> {
        let backlog = self.load(Kind::Cycle, BACKGROUND_CLIENTS, 1).await?;
        let full = self.store.take().context("no store")?;
        let mut report = Report::new("depth", self.print);
        report.add("tasks", self.options.tasks);
        let begin = Instant::now();
        backlog.fill(self.options.tasks).await?;
        report.add("load_seconds", begin.elapsed().as_secs_f64());
        for index in 0..full.members.len() {
            full.snapshot(index).await?;
        }
        report.add("disk", usage::disk(&full, 0)?);
        let (mut empty_rounds, mut full_rounds, mut loads) = (Vec::new(), Vec::new(), Vec::new());
        let with_default_log = Options {
            log_budget_bytes: None,
            ..self.options.clone()
        };
        for _ in 0..ROUNDS {
            self.store = Some(start_store(&with_default_log).await?);
            let load = self.load(Kind::Cycle, BACKGROUND_CLIENTS, 1).await?;
            let empty = self.store.take().context("no store")?;
            empty_rounds.push(until_checkpoint(&empty, &load, &mut loads).await?);
            drop(empty);
            full_rounds.push(until_checkpoint(&full, &backlog, &mut loads).await?);
        }
        report.add("empty", empty_rounds);
        report.add("full", full_rounds);
        self.store = Some(full);
        report.print(self.options.json, &loads)
    }
}

/// Runs the load until every member has finished another checkpoint.
async fn until_checkpoint(
    store: &Cluster,
    load: &Workload,
    loads: &mut Vec<Measured>,
) -> anyhow::Result<Value> {
    usage::wait_idle(store).await?;
    let (before, cpu) = (checkpoints(store).await?, cpu_time(&store.pids()));
    let finished = async {
        while (checkpoints(store).await?.iter().zip(&before)).any(|(now, before)| now == before) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    };
    let (mut measured, (), _) = load.run_around(Duration::ZERO, finished).await?;
    measured.cpu = cpu_time(&store.pids()) - cpu;
    let round = json!({
        "seconds": measured.elapsed.as_secs(),
        "cycles_per_second": measured.per_second(),
        "create_p50_ms": ms(&measured.latency_us, 50.0),
        "create_p99_ms": ms(&measured.latency_us, 99.0),
        "processor_ms_per_1000": measured.cpu_ms_per_1000(),
    });
    loads.push(measured);
    Ok(round)
}

async fn checkpoints(store: &Cluster) -> anyhow::Result<Vec<u64>> {
    let mut counts = Vec::new();
    for index in 0..store.members.len() {
        counts.push(gauge(&store.probe(index, "/metrics").await?, CHECKPOINTS)?);
    }
    Ok(counts)
}
