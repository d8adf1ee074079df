//! Log shipping, backups, their retention and restore tests, with a directory as the bucket.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use cluster::Bucket;
use serde_json::Value;
use taskstore_api::v1;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::timeout;

use crate::journal::{Counter, Journal};
use crate::members::Cluster;
use crate::schedule::{LONG_LIVED, SLOTS, Slot};
use crate::store::unique_id;
use crate::verdict::Violation;
use crate::wait::{STALL_LIMIT, eventually};

/// A restore test needs two.
const BACKUPS_KEPT: u64 = 2;

pub struct Backups {
    pub bucket: Bucket,
    scratch_dir: TempDir,
    shipper: Slot,
}

impl Backups {
    pub fn create(dir: &Path) -> Result<Backups> {
        Ok(Backups {
            bucket: Bucket::new_in(dir)?,
            scratch_dir: TempDir::with_prefix_in("restore-", dir)?,
            shipper: LONG_LIVED,
        })
    }

    /// Requests log shipping, which does not survive a restart.
    pub async fn request_shipping(&self, cluster: &Cluster) -> Result<()> {
        self.ship_to(cluster, Some(self.bucket.destination())).await
    }

    /// `None` stops the shipping.
    async fn ship_to(
        &self,
        cluster: &Cluster,
        destination: Option<v1::BackupDestination>,
    ) -> Result<()> {
        let shipper = cluster.members[self.shipper];
        let send = async || cluster.local.ship_log(shipper, destination.clone()).await;
        eventually("a log shipping request", send).await.map(drop)
    }

    /// Waits until all that is committed now is in the bucket, and returns that log index.
    pub async fn until_shipped(&self, cluster: &Cluster) -> Result<u64> {
        let shipper = cluster.members[self.shipper];
        let ship = async || cluster.local.ship_committed(shipper, &self.bucket).await;
        eventually("the log to be shipped", ship).await
    }

    /// Takes a backup, applies retention and tests a restore. Then the next member takes over.
    pub async fn back_up_and_restore(
        &mut self,
        cluster: &Cluster,
        journal: &Journal,
    ) -> Result<()> {
        let (local, member) = (&cluster.local, cluster.members[self.shipper]);
        let (request, destination) = (self.bucket.backup(&unique_id()), self.bucket.destination());
        let back_up = async || local.back_up(member, request.clone()).await;
        eventually("a backup", back_up).await?;
        let shipped = self.until_shipped(cluster).await?;
        let prune = async || {
            local
                .prune_backups(member, destination.clone(), BACKUPS_KEPT)
                .await
        };
        eventually("backups to be pruned", prune).await?;

        let report = self
            .test_restore(&local.binary)
            .await
            .context("restore test")?;
        let restored = report["restorable"]["log_id"]["index"].as_u64();
        let restored = restored.with_context(|| format!("no log index in {report}"))?;
        let facts =
            format!("the log was shipped up to {shipped}, but a restore ends at {restored}");
        ensure!(restored >= shipped, Violation::LostWrite(facts));
        journal.count(Counter::RestoreTests, 1);
        journal.count(Counter::LogReplays, report["compared"].is_string().into());

        self.ship_to(cluster, None).await?;
        self.shipper = (self.shipper + 1) % SLOTS.len();
        self.request_shipping(cluster).await
    }

    async fn test_restore(&self, binary: &Path) -> Result<Value> {
        let mut command = Command::new(binary);
        command.args(["backup", "test-restore", "--json"]);
        command.args(["--url", &self.bucket.url()]);
        command.arg("--scratch-dir").arg(self.scratch_dir.path());
        command.kill_on_drop(true);
        let output = timeout(STALL_LIMIT, command.output()).await??;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{}", stderr.trim());
        Ok(serde_json::from_slice(&output.stdout)?)
    }
}
