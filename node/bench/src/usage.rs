//! Measures the members' memory usage, disk usage and bytes written.

use std::fs;
use std::time::Duration;

use anyhow::bail;
use cluster::Cluster;
use member::process::{self, Memory};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::disk::allocated_bytes;

const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The cluster is idle after this long without a write.
const IDLE_AFTER: Duration = Duration::from_secs(3);

/// Disk space in use, including the space that is reserved for the log.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct DiskUsage {
    pub log_bytes: u64,
    pub snapshot_bytes: u64,
    /// Payloads newer than the last snapshot that did not fit in memory.
    pub spill_bytes: u64,
}

impl DiskUsage {
    pub fn bytes(self) -> u64 {
        self.log_bytes + self.snapshot_bytes + self.spill_bytes
    }
}

pub fn memory(store: &Cluster, index: usize) -> anyhow::Result<Memory> {
    Ok(process::memory(store.process(index)?.pid())?)
}

/// Best effort: the kernel may not allow it.
pub fn reset_peak_memory(store: &Cluster) {
    for pid in store.pids() {
        let _ = fs::write(format!("/proc/{pid}/clear_refs"), "5");
    }
}

/// Returns the highest RSS of any member since `reset_peak_memory`.
pub fn resident_bytes_max(store: &Cluster) -> u64 {
    let all = store.pids().into_iter().flat_map(process::memory);
    all.map(|it| it.resident_bytes_max).max().unwrap_or(0)
}

/// Returns the bytes that all members have written since each was started.
pub fn written_bytes(store: &Cluster) -> std::io::Result<u64> {
    load::clients::written_bytes(&store.pids())
}

pub fn disk(store: &Cluster, index: usize) -> anyhow::Result<DiskUsage> {
    let volume = store.data_dir(index);
    let home = volume.join(fs::read_to_string(volume.join("CURRENT"))?.trim());
    Ok(DiskUsage {
        log_bytes: allocated_bytes(&home.join("log"))?,
        snapshot_bytes: allocated_bytes(&home.join("snapshots"))?,
        spill_bytes: allocated_bytes(&home.join("image")).unwrap_or(0),
    })
}

/// Waits until logs and snapshots are written. Returns how long that took.
pub async fn wait_idle(store: &Cluster) -> anyhow::Result<Duration> {
    let begin = Instant::now();
    let (mut since, mut before) = (begin, 0);
    while since.elapsed() < IDLE_AFTER {
        if begin.elapsed() > IDLE_TIMEOUT {
            bail!("the members did not become idle");
        }
        let now = written_bytes(store)?;
        if now != before {
            (since, before) = (Instant::now(), now);
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(since - begin)
}
