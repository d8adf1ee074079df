//! Backups and log shipping to a directory that serves as the bucket.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, ensure};
use taskstore_api::v1;
use tokio::process::Command;
use tonic::Streaming;

use super::LocalCluster;

impl LocalCluster {
    /// Makes the member write a backup. Returns once the backup is verified and complete.
    pub async fn back_up(
        &self,
        index: usize,
        bucket: &Path,
        name: &str,
    ) -> anyhow::Result<v1::BackupFacts> {
        let request = v1::BackupRequest {
            destination: Some(destination(bucket)),
            name: name.to_owned(),
            ..v1::BackupRequest::default()
        };
        let mut admin = self.admin(index).await?;
        let mut stream = admin.backup(request).await?.into_inner();
        while let Some(progress) = stream.message().await? {
            if let Some(facts) = progress.facts {
                return Ok(facts);
            }
        }
        anyhow::bail!("the backup ended without a result")
    }

    /// Makes the member ship the log. Returns once everything that was written before is in the bucket.
    pub async fn ship_log(
        &self,
        index: usize,
        bucket: &Path,
    ) -> anyhow::Result<Streaming<v1::LogShipped>> {
        let request = v1::ShipLogRequest {
            destination: Some(destination(bucket)),
            ..Default::default()
        };
        let mut admin = self.admin(index).await?;
        let mut stream = admin.ship_log(request).await?.into_inner();
        self.until_shipped(&mut stream).await?;
        Ok(stream)
    }

    /// Waits until everything that was written before is in the bucket.
    pub async fn until_shipped(
        &self,
        stream: &mut Streaming<v1::LogShipped>,
    ) -> anyhow::Result<()> {
        let written = self.leader().await?.1.committed_index;
        while let Some(progress) = stream.message().await? {
            if progress
                .shipped_to
                .is_some_and(|shipped| shipped.index >= written)
            {
                return Ok(());
            }
        }
        anyhow::bail!("the log shipping stream ended")
    }

    /// Returns the Raft term, which increases with every election.
    pub async fn term(&self) -> anyhow::Result<u64> {
        Ok(self.leader().await?.1.term)
    }
}

/// Runs a `taskstore` command against the bucket.
pub async fn run_on_bucket(arguments: &[&str], bucket: &Path) -> anyhow::Result<()> {
    let binary = std::env::current_exe().context("cannot find the current executable")?;
    let mut command = Command::new(binary);
    command.args(arguments).arg("--url").arg(url(bucket));
    let done = command.stdin(Stdio::null()).output().await?;
    ensure!(
        done.status.success(),
        "{arguments:?} failed: {}",
        String::from_utf8_lossy(&done.stderr)
    );
    Ok(())
}

pub fn destination(bucket: &Path) -> v1::BackupDestination {
    v1::BackupDestination {
        url: url(bucket),
        ..v1::BackupDestination::default()
    }
}

pub(super) fn url(bucket: &Path) -> String {
    format!("file://{}", bucket.display())
}
