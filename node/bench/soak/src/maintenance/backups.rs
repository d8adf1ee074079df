//! Log shipping, backups, their retention and restore tests, with a directory as the bucket.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use bench::cluster::backup::destination;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use serde_json::Value;
use taskstore_api::v1;
use tokio::process::Command;
use tokio::time::timeout;

use crate::cluster::Cluster;
use crate::journal::{Counter, Journal};
use crate::schedule::{LONG_LIVED, SLOTS, Slot};
use crate::store::unique_id;
use crate::verdict::Violation;
use crate::wait::{STALL_LIMIT, eventually};

/// A restore test needs two.
const BACKUPS_KEPT: u64 = 2;

pub struct Bucket {
    pub path: PathBuf,
    /// A file that takes the bucket's place during an outage, so that a member cannot create the directory again.
    placeholder: PathBuf,
    scratch_dir: PathBuf,
    binary: PathBuf,
    shipper: Slot,
}

impl Bucket {
    pub fn create(dir: &Path, binary: PathBuf) -> Result<Bucket> {
        let bucket = Bucket {
            path: dir.join("bucket"),
            placeholder: dir.join("bucket.placeholder"),
            scratch_dir: dir.join("restore"),
            binary,
            shipper: LONG_LIVED,
        };
        fs::create_dir(&bucket.path)?;
        fs::create_dir(&bucket.scratch_dir)?;
        fs::write(&bucket.placeholder, "")?;
        Ok(bucket)
    }

    /// Starts or ends an outage.
    pub fn toggle_outage(&self) -> Result<()> {
        let (path, placeholder) = (&self.path, &self.placeholder);
        renameat_with(CWD, path, CWD, placeholder, RenameFlags::EXCHANGE).context("move the bucket")
    }

    /// Requests log shipping, which does not survive a restart.
    pub async fn request_shipping(&self, cluster: &Cluster) -> Result<()> {
        request_shipping(cluster, self.shipper, Some(destination(&self.path))).await
    }

    /// Waits until all that is committed now is in the bucket, and returns that log index.
    pub async fn until_shipped(&self, cluster: &Cluster) -> Result<u64> {
        let (_, raft) = eventually("a leader", async || cluster.leader().await).await?;
        let shipper = cluster.members[self.shipper];
        let ship = async || cluster.local.ship_log(shipper, &self.path).await.map(drop);
        eventually("the log to be shipped", ship).await?;
        Ok(raft.committed_index)
    }

    /// Takes a backup, applies retention and tests a restore. Then the next member takes over.
    pub async fn back_up_and_restore(
        &mut self,
        cluster: &Cluster,
        journal: &Journal,
    ) -> Result<()> {
        let (member, name) = (cluster.members[self.shipper], unique_id());
        let back_up = async || cluster.local.back_up(member, &self.path, &name).await;
        eventually("a backup", back_up).await?;
        let shipped = self.until_shipped(cluster).await?;
        let prune = async || {
            let request = v1::PruneBackupsRequest {
                destination: Some(destination(&self.path)),
                keep_count: BACKUPS_KEPT,
                ..Default::default()
            };
            let mut admin = cluster.admin(self.shipper).await?;
            Ok(admin.prune_backups(request).await?)
        };
        eventually("backups to be pruned", prune).await?;

        let report = self.test_restore().await.context("restore test")?;
        let restored = report["restorable"]["log_id"]["index"].as_u64();
        let restored = restored.with_context(|| format!("no log index in {report}"))?;
        let facts =
            format!("the log was shipped up to {shipped}, but a restore ends at {restored}");
        ensure!(restored >= shipped, Violation::LostWrite(facts));
        journal.count(Counter::RestoreTests, 1);
        journal.count(Counter::LogReplays, report["compared"].is_string().into());

        request_shipping(cluster, self.shipper, None).await?;
        self.shipper = (self.shipper + 1) % SLOTS.len();
        self.request_shipping(cluster).await
    }

    async fn test_restore(&self) -> Result<Value> {
        let mut command = Command::new(&self.binary);
        command.args(["backup", "test-restore", "--json"]);
        command.args(["--url", &destination(&self.path).url]);
        command.arg("--scratch-dir").arg(&self.scratch_dir);
        command.stdin(Stdio::null()).kill_on_drop(true);
        let output = timeout(STALL_LIMIT, command.output()).await??;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{}", stderr.trim());
        Ok(serde_json::from_slice(&output.stdout)?)
    }
}

/// No destination stops the shipping.
async fn request_shipping(
    cluster: &Cluster,
    member: Slot,
    destination: Option<v1::BackupDestination>,
) -> Result<()> {
    let request = v1::ShipLogRequest {
        destination,
        ..Default::default()
    };
    let send = async || {
        let mut admin = cluster.admin(member).await?;
        Ok(admin.ship_log(request.clone()).await.map(drop)?)
    };
    eventually("a log shipping request", send).await
}
