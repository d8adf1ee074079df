//! Tasks come and go for minutes while a fixed number of others stays pending. Memory and disk use must be flat at
//! the end.

use std::time::{Duration, Instant};

use serde::Serialize;

use super::{BACKGROUND_CLIENTS, Suite};
use crate::cli::bench::load::Kind;
use crate::cli::bench::report::Figures;
use crate::cli::bench::store::LocalStore;

/// Tasks that are pending all the time.
const WINDOW_TASKS: usize = 50_000;
const PARTS: u32 = 10;
/// How many of the last parts are compared for memory and disk use.
const LAST_PARTS: usize = 3;

/// Figures at the end of one part of the time, from the members that use most.
#[derive(Debug, Clone, Copy, Default, Serialize)]
struct Part {
    cycles_per_second: f64,
    resident_bytes: u64,
    disk_bytes: u64,
}

impl Suite {
    pub(super) async fn steady(&mut self) -> anyhow::Result<()> {
        let Some(store) = &self.store else {
            return Ok(());
        };
        let batch = self.args.batch;
        let load = self.load(Kind::Cycle, BACKGROUND_CLIENTS, batch).await?;
        load.fill(WINDOW_TASKS).await?;
        let part_time = Duration::from_secs(60 * self.args.minutes) / PARTS;
        let looks = async {
            let mut looks = Vec::new();
            for _ in 0..PARTS {
                tokio::time::sleep(part_time).await;
                looks.push((Instant::now(), look(store)?));
            }
            Ok(looks)
        };
        let (measured, looks, from) = load.run_around(Duration::ZERO, looks).await?;
        let mut parts = Vec::new();
        let mut since = from;
        for (until, mut part) in looks {
            part.cycles_per_second = measured.steps_per_second(since, until) * batch as f64;
            parts.push(part);
            since = until;
        }
        let last = &parts[parts.len() - LAST_PARTS..];
        let mut figures = Figures::of("steady");
        figures.add("minutes", self.args.minutes);
        figures.add("clients", BACKGROUND_CLIENTS);
        figures.add("batch", batch);
        figures.add("payload_bytes", self.args.payload_bytes);
        figures.add("cycles_per_second", measured.per_second());
        figures.add("parts", &parts);
        // The largest value of the last parts, divided by the smallest.
        let resident_ratio = ratio(last.iter().map(|part| part.resident_bytes));
        figures.add("resident_ratio", resident_ratio);
        let disk_ratio = ratio(last.iter().map(|part| part.disk_bytes));
        figures.add("disk_ratio", disk_ratio);
        figures.print(self.args.json, &[measured]);
        Ok(())
    }
}

fn look(store: &LocalStore) -> anyhow::Result<Part> {
    let mut most = Part::default();
    for index in 0..store.members() {
        let disk = store.disk(index)?;
        most.resident_bytes = most.resident_bytes.max(store.memory(index)?.resident_bytes);
        most.disk_bytes = most.disk_bytes.max(disk.bytes());
    }
    Ok(most)
}

fn ratio(values: impl Iterator<Item = u64> + Clone) -> f64 {
    let (most, least) = (values.clone().max(), values.min());
    most.unwrap_or(0) as f64 / least.unwrap_or(0).max(1) as f64
}
