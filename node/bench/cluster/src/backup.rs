//! Backups and log shipping, and a directory that serves as the bucket.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use taskstore_api::v1;
use tempfile::TempDir;
use tokio::time::timeout;
use tonic::Streaming;

use crate::members::Cluster;

/// Removed on drop.
pub struct Bucket(TempDir);

impl Bucket {
    pub fn new_in(parent: &Path) -> Result<Bucket> {
        let bucket = Bucket(TempDir::with_prefix_in("taskstore-bucket-", parent)?);
        fs::create_dir(bucket.path())?;
        fs::write(bucket.outage_path(), "")?;
        Ok(bucket)
    }

    pub fn path(&self) -> PathBuf {
        self.0.path().join("bucket")
    }

    /// Where the bucket is during an outage.
    pub fn outage_path(&self) -> PathBuf {
        self.0.path().join("outage")
    }

    /// Starts or ends an outage, during which a file in the bucket's place keeps members from creating it again.
    pub fn toggle_outage(&self) -> Result<()> {
        let (path, other) = (self.path(), self.outage_path());
        renameat_with(CWD, path, CWD, other, RenameFlags::EXCHANGE).context("move the bucket")
    }

    pub fn url(&self) -> String {
        format!("file://{}", self.path().display())
    }

    pub fn destination(&self) -> v1::BackupDestination {
        v1::BackupDestination {
            url: self.url(),
            ..Default::default()
        }
    }

    /// Returns the request for a backup of this name.
    pub fn backup(&self, name: &str) -> v1::BackupRequest {
        v1::BackupRequest {
            destination: Some(self.destination()),
            name: name.into(),
            ..Default::default()
        }
    }
}

impl Cluster {
    /// Follows a backup to its end. Returns the phases that the member reported, and the result.
    pub async fn back_up(
        &self,
        index: usize,
        request: v1::BackupRequest,
    ) -> Result<(Vec<v1::BackupPhase>, v1::BackupFacts)> {
        let mut stream = self.admin(index).await?.backup(request).await?.into_inner();
        let mut phases = Vec::new();
        while let Some(progress) = stream.message().await? {
            phases.push(progress.phase());
            if let Some(facts) = progress.facts {
                return Ok((phases, facts));
            }
        }
        bail!("the backup ended without a result")
    }

    pub async fn prune_backups(
        &self,
        index: usize,
        destination: v1::BackupDestination,
        keep_count: u64,
    ) -> Result<v1::PruneBackupsResponse> {
        let request = v1::PruneBackupsRequest {
            destination: Some(destination),
            keep_count,
            ..Default::default()
        };
        let mut admin = self.admin(index).await?;
        Ok(admin.prune_backups(request).await?.into_inner())
    }

    /// Makes the member ship the log until it restarts, and returns its reports. `None` stops the shipping.
    pub async fn ship_log(
        &self,
        index: usize,
        destination: Option<v1::BackupDestination>,
    ) -> Result<Streaming<v1::LogShipped>> {
        let request = v1::ShipLogRequest {
            heartbeat: false,
            destination,
            ..Default::default()
        };
        let mut admin = self.admin(index).await?;
        Ok(admin.ship_log(request).await?.into_inner())
    }

    /// Returns all reports until the bucket has this log entry.
    pub async fn until_shipped(
        &self,
        mut stream: Streaming<v1::LogShipped>,
        entry: u64,
    ) -> Result<Vec<v1::LogShipped>> {
        let read = async {
            let mut reports = Vec::new();
            while let Some(report) = stream.message().await? {
                let is_shipped = report.shipped_to.is_some_and(|to| to.index >= entry);
                reports.push(report);
                if is_shipped {
                    return Ok(reports);
                }
            }
            bail!("the log shipping stream ended")
        };
        let reports = timeout(self.timeout, read).await;
        reports.with_context(|| format!("entry {entry} was not shipped\n{}", self.log_tails()))?
    }

    /// Makes the member ship the log, and waits until the bucket has all that is committed. Returns that log index.
    pub async fn ship_committed(&self, index: usize, bucket: &Bucket) -> Result<u64> {
        let stream = self.ship_log(index, Some(bucket.destination())).await?;
        let committed = self.raft(self.leader().await?).await?.committed_index;
        self.until_shipped(stream, committed).await?;
        Ok(committed)
    }
}
