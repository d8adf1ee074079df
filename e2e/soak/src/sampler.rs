//! Measures resource usage and latency at a fixed interval, writes them as CSV, and prints the progress.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use futures::future::join_all;
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;

use crate::journal::{Counter, Journal};
use crate::schedule::SLOTS;
use crate::verdict::growth::{Metric, Sample};

const INTERVAL: Duration = Duration::from_secs(5);
/// A paused member does not respond.
const TIMEOUT: Duration = Duration::from_secs(2);
const SAMPLES_PER_PROGRESS_LINE: usize = 6;
const MIB: f64 = (1 << 20) as f64;
/// The directory of spilled payloads in a volume.
const SPILL_DIR: &str = "image";

pub struct Sampler {
    /// The process of the long-lived member.
    pub pid: u32,
    pub health_address: String,
    pub standby_pid: u32,
    pub volumes: watch::Receiver<[PathBuf; SLOTS.len()]>,
    pub bucket: PathBuf,
    /// Unbuffered, so that a run that is killed leaves its samples.
    pub csv: File,
}

impl Sampler {
    pub async fn run(self, journal: &Journal, stop: &CancellationToken) -> Result<()> {
        let names = Metric::ALL.map(|metric| metric.to_string());
        writeln!(&self.csv, "seconds,{}", names.join(","))?;
        let mut ticks = interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            let measure = |metric| timeout(TIMEOUT, self.measure(metric, journal));
            let measured = join_all(Metric::ALL.map(measure)).await;
            let sample = Sample {
                at: journal.elapsed(),
                values: std::array::from_fn(|index| *measured[index].as_ref().ok()?),
            };
            let cell = |value: Option<f64>| value.map_or(String::new(), |it| format!("{it:.2}"));
            let cells = sample.values.map(cell).join(",");
            writeln!(&self.csv, "{},{cells}", sample.at.as_secs())?;
            journal.count(Counter::Spills, self.has_spilled().into());
            let mut history = journal.history.borrow_mut();
            history.samples.push(sample);
            if history
                .samples
                .len()
                .is_multiple_of(SAMPLES_PER_PROGRESS_LINE)
            {
                let mut line = format!("{} tasks", history.count(Counter::Tasks));
                for metric in Metric::ALL {
                    let value = sample.get(metric);
                    line.extend(value.map(|value| format!(", {metric} {value:.0}")));
                }
                journal.say(&line);
            }
        }
        Ok(())
    }

    async fn measure(&self, metric: Metric, journal: &Journal) -> Option<f64> {
        let entries = |dir: &str| {
            let entries = std::fs::read_dir(format!("/proc/{}/{dir}", self.pid));
            Some(entries.ok()?.count() as f64)
        };
        match metric {
            Metric::Memory => {
                let memory = member::process::memory(self.pid).ok()?;
                Some(memory.resident_bytes as f64 / MIB)
            }
            Metric::Heap => heap_mib(self.pid).await,
            Metric::StandbyHeap => heap_mib(self.standby_pid).await,
            Metric::State => {
                let metrics = cluster::http_get(&self.health_address, "/metrics").await;
                let bytes = bench::scrape::gauge(&metrics.ok()?, "taskstore_memory_data_bytes");
                Some(bytes.ok()? as f64 / MIB)
            }
            Metric::Disk => {
                let volumes = self.volumes.borrow();
                let sizes = volumes.iter().filter_map(|volume| allocated_mib(volume));
                sizes.reduce(f64::max)
            }
            Metric::Bucket => allocated_mib(&self.bucket),
            Metric::OpenFiles => entries("fd"),
            Metric::Threads => entries("task"),
            Metric::Latency => {
                let mut latencies = journal.latencies_us.borrow_mut();
                let p99 = (!latencies.is_empty()).then(|| latencies.value_at_quantile(0.99));
                latencies.reset();
                Some(p99? as f64 / 1_000.0)
            }
        }
    }

    fn has_spilled(&self) -> bool {
        self.volumes.borrow().iter().any(|volume| {
            let files = bench::disk::files(volume).unwrap_or_default();
            files.iter().any(|(path, metadata)| {
                let mut parts = path.strip_prefix(volume).unwrap_or(path).iter();
                metadata.len() > 0 && parts.any(|part| part == SPILL_DIR)
            })
        })
    }
}

/// Returns `None` unless the process is a `taskstore-soak-member`.
async fn heap_mib(pid: u32) -> Option<f64> {
    let stream = UnixStream::connect(format!("\0taskstore-heap-{pid}")).await;
    Some(stream.ok()?.read_u64().await.ok()? as f64 / MIB)
}

/// Returns `None` while a fault has taken the directory away.
fn allocated_mib(dir: &Path) -> Option<f64> {
    Some(bench::disk::allocated_bytes(dir).ok()? as f64 / MIB)
}
