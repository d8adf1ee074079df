//! Reports throughput, memory and disk usage over time, with a constant backlog. It gives no verdict on growth:
//! `cargo soak` does, with a paced load and short retention.

use std::time::{Duration, Instant};

use cluster::Cluster;
use serde::Serialize;

use super::{BACKGROUND_CLIENTS, Runner};
use crate::report::Report;
use crate::usage;
use crate::workload::Kind;

const BACKLOG_TASKS: usize = 50_000;
const PARTS: u32 = 10;
/// How many of the last parts are compared for memory and disk use.
const LAST_PARTS: usize = 3;

/// Measurements at the end of one part of the run: the maximum over all members.
#[derive(Debug, Clone, Copy, Default, Serialize)]
struct Part {
    cycles_per_second: f64,
    resident_bytes: u64,
    disk_bytes: u64,
}

impl Runner {
    pub(super) async fn steady(&mut self) -> anyhow::Result<()> {
        let Some(store) = &self.store else {
            return Ok(());
        };
        let batch = self.options.batch;
        let load = self.load(Kind::Cycle, BACKGROUND_CLIENTS, batch).await?;
        load.fill(BACKLOG_TASKS).await?;
        let part_time = Duration::from_secs(60 * self.options.minutes) / PARTS;
        let samples = async {
            let mut samples = Vec::new();
            for _ in 0..PARTS {
                tokio::time::sleep(part_time).await;
                samples.push((Instant::now(), sample(store)?));
            }
            Ok(samples)
        };
        let (measured, samples, from) = load.run_around(Duration::ZERO, samples).await?;
        let mut parts = Vec::new();
        let mut since = from;
        for (until, mut part) in samples {
            part.cycles_per_second = measured.steps_per_second(since, until) * batch as f64;
            parts.push(part);
            since = until;
        }
        let last = &parts[parts.len() - LAST_PARTS..];
        let mut report = Report::new("steady", self.print);
        report.add("minutes", self.options.minutes);
        report.add("clients", BACKGROUND_CLIENTS);
        report.add("batch", batch);
        report.add("payload_bytes", self.options.payload_bytes);
        report.add("cycles_per_second", measured.per_second());
        report.add("parts", &parts);
        // The largest value of the last parts, divided by the smallest.
        let resident_ratio = ratio(last.iter().map(|part| part.resident_bytes));
        report.add("resident_ratio", resident_ratio);
        let disk_ratio = ratio(last.iter().map(|part| part.disk_bytes));
        report.add("disk_ratio", disk_ratio);
        report.print(self.options.json, &[measured])
    }
}

fn sample(store: &Cluster) -> anyhow::Result<Part> {
    let mut max = Part::default();
    for index in 0..store.members.len() {
        let disk = usage::disk(store, index)?;
        max.resident_bytes = max
            .resident_bytes
            .max(usage::memory(store, index)?.resident_bytes);
        max.disk_bytes = max.disk_bytes.max(disk.bytes());
    }
    Ok(max)
}

fn ratio(values: impl Iterator<Item = u64> + Clone) -> f64 {
    let (max, min) = (values.clone().max(), values.min());
    max.unwrap_or(0) as f64 / min.unwrap_or(0).max(1) as f64
}
