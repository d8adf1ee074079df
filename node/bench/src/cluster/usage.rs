//! Measures what the members hold in memory and on disk, and how much they have written.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::LocalStore;
use crate::cli::bench::disk::files;
use member::process::{self, Memory};

/// Longest wait until no member writes any more.
const REST_TIMEOUT: Duration = Duration::from_secs(300);
const REST_LOOK: Duration = Duration::from_millis(200);
/// Members that have written nothing for this long are at rest.
const REST: Duration = Duration::from_secs(3);

/// Disk space in use, including the space that is reserved for the log.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct DiskUse {
    pub log_bytes: u64,
    pub snapshot_bytes: u64,
    /// Payloads that no snapshot held yet and that did not fit into memory.
    pub spill_bytes: u64,
}

impl DiskUse {
    pub fn bytes(self) -> u64 {
        self.log_bytes + self.snapshot_bytes + self.spill_bytes
    }
}

impl LocalStore {
    pub fn memory(&self, index: usize) -> anyhow::Result<Memory> {
        Ok(process::memory(self.pid(index)?)?)
    }

    /// Returns the bytes that all members have written since each was started.
    pub fn written_bytes(&self) -> anyhow::Result<u64> {
        let written = |index| Ok(process::written_bytes(self.pid(index)?)?);
        (0..self.members.len()).map(written).sum()
    }

    pub fn disk(&self, index: usize) -> anyhow::Result<DiskUse> {
        let home = self.home(index)?;
        let taken = |folder| -> anyhow::Result<u64> {
            let files = files(&home.join(folder))?;
            Ok(files.iter().map(|(_, of)| of.blocks() * 512).sum())
        };
        Ok(DiskUse {
            log_bytes: taken("log")?,
            snapshot_bytes: taken("snapshots")?,
            spill_bytes: taken("image").unwrap_or(0),
        })
    }

    /// Waits until logs and snapshots are written. Returns how long that took.
    pub async fn rest(&self) -> anyhow::Result<Duration> {
        let begin = Instant::now();
        let (mut since, mut before) = (begin, 0);
        while since.elapsed() < REST {
            if begin.elapsed() > REST_TIMEOUT {
                bail!("the members do not come to rest");
            }
            let now = self.written_bytes()?;
            if now != before {
                (since, before) = (Instant::now(), now);
            }
            sleep(REST_LOOK).await;
        }
        Ok(since - begin)
    }

    fn pid(&self, index: usize) -> anyhow::Result<u32> {
        let pid = self.members[index].process.id();
        pid.context("a member has ended")
    }

    /// Returns the directory in use on the member's volume.
    fn home(&self, index: usize) -> anyhow::Result<PathBuf> {
        let volume = self.data_dir(index);
        let current = fs::read_to_string(volume.join("CURRENT"))?;
        Ok(volume.join(current.trim()))
    }
}
