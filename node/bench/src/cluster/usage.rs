//! Measures the members' memory usage, disk usage and bytes written.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::LocalCluster;
use crate::disk::files;
use member::process::{self, Memory};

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

impl LocalCluster {
    pub fn memory(&self, index: usize) -> anyhow::Result<Memory> {
        Ok(process::memory(self.pid(index)?)?)
    }

    /// Returns the bytes that all members have written since each was started.
    pub fn written_bytes(&self) -> anyhow::Result<u64> {
        let written = |index| Ok(process::written_bytes(self.pid(index)?)?);
        (0..self.members.len()).map(written).sum()
    }

    pub fn disk(&self, index: usize) -> anyhow::Result<DiskUsage> {
        let home = self.home(index)?;
        let allocated = |dir| -> anyhow::Result<u64> {
            let files = files(&home.join(dir))?;
            Ok(files
                .iter()
                .map(|(_, metadata)| metadata.blocks() * 512)
                .sum())
        };
        Ok(DiskUsage {
            log_bytes: allocated("log")?,
            snapshot_bytes: allocated("snapshots")?,
            spill_bytes: allocated("image").unwrap_or(0),
        })
    }

    /// Waits until logs and snapshots are written. Returns how long that took.
    pub async fn wait_idle(&self) -> anyhow::Result<Duration> {
        let begin = Instant::now();
        let (mut since, mut before) = (begin, 0);
        while since.elapsed() < IDLE_AFTER {
            if begin.elapsed() > IDLE_TIMEOUT {
                bail!("the members did not become idle");
            }
            let now = self.written_bytes()?;
            if now != before {
                (since, before) = (Instant::now(), now);
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(since - begin)
    }

    fn pid(&self, index: usize) -> anyhow::Result<u32> {
        let pid = self.members[index].process.id();
        pid.context("a member has ended")
    }

    /// Returns the active directory of the member's volume.
    fn home(&self, index: usize) -> anyhow::Result<PathBuf> {
        let volume = self.data_dir(index);
        let current = fs::read_to_string(volume.join("CURRENT"))?;
        Ok(volume.join(current.trim()))
    }
}
