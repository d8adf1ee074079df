//! Checks that the bucket and the encryption key are enough without Kubernetes. The CLI lists, verifies, exports and
//! restores a backup, and must get the state that the restored cluster reports.

use crate::build::cargo::{self, NODE};
use crate::cluster::bucket;
use crate::process::{output, program};
use crate::tests::TestContext;
use anyhow::{Context, Result, ensure};
use crds::TaskStoreBackupStatus;
use crds::status::{Identity, Restored};
use serde_json::Value;
use std::path::PathBuf;
use tempfile::TempDir;

/// Checks that this machine restores the same state as the store did. `was` is the store whose backups were
/// read.
pub async fn check_same_state(
    test: &TestContext,
    was: &Identity,
    restored: &Restored,
) -> Result<()> {
    let cli = OfflineCli::new(test, &was.cluster_id, was.incarnation).await?;
    cli.check_read_only_commands(restored).await?;
    let reported = cli.restore(restored.log_id.index).await?;
    ensure!(
        reported["log_id"]["index"] == restored.log_id.index
            && reported["state_hash"] == restored.state_hash.as_str(),
        "the same bucket leads this machine to {reported}, and the store to {restored:?}"
    );
    Ok(())
}

/// Runs a restore test: the previous backup plus the log must reproduce the newest backup.
pub async fn check_log_replay(test: &TestContext, of: &Identity) -> Result<()> {
    let cli = OfflineCli::new(test, &of.cluster_id, of.incarnation).await?;
    let report = cli.run_json(&["backup", "test-restore"]).await?;
    ensure!(
        report["compared"].is_string(),
        "the offline restore test compared nothing: {report}"
    );
    Ok(())
}

/// Checks that this machine restores from a backup what the backup's status says.
pub async fn restores(
    test: &TestContext,
    name: &str,
    backup: &TaskStoreBackupStatus,
) -> Result<()> {
    let of = backup
        .lineage
        .as_ref()
        .context("the backup has a lineage")?;
    let end = backup.log_id.as_ref().context("it has an end")?;
    let cli = OfflineCli::new(test, &of.cluster_id, of.incarnation).await?;
    let reported = cli.restore(end.index).await?;
    ensure!(
        reported["backup"] == name
            && reported["log_id"]["index"] == end.index
            && reported["tasks"].as_i64() == backup.tasks,
        "this machine restores {reported} where the backup says {backup:?}"
    );
    Ok(())
}

/// A directory in which `taskstore` works, and the arguments that describe the bucket.
struct OfflineCli {
    taskstore: PathBuf,
    dir: TempDir,
    bucket: Vec<String>,
}

impl OfflineCli {
    async fn new(test: &TestContext, cluster_id: &str, incarnation: u16) -> Result<Self> {
        let dir = tempfile::tempdir()?;
        let keys = dir.path().join("keys");
        bucket::write_keys(&keys)?;
        let bucket = vec![
            format!("--url={}", bucket::url(&test.namespace)),
            format!("--endpoint={}", bucket::endpoint_here()),
            "--path-style".to_owned(),
            format!("--ca-file={}", bucket::ca_file().display()),
            format!("--encryption-keys-dir={}", keys.display()),
            format!("--cluster-id={cluster_id}"),
            format!("--incarnation={incarnation}"),
        ];
        Ok(Self {
            taskstore: cargo::compile(&[NODE]).await?.join(NODE),
            dir,
            bucket,
        })
    }

    async fn run_json(&self, arguments: &[&str]) -> Result<Value> {
        let mut taskstore = program(&self.taskstore, arguments);
        taskstore.arg("--json").args(&self.bucket);
        taskstore.envs(bucket::credentials()?);
        let reported = output(&mut taskstore).await?;
        serde_json::from_str(&reported)
            .with_context(|| format!("the output is not JSON: {reported}"))
    }

    async fn restore(&self, upto_index: u64) -> Result<Value> {
        let upto = format!("--target-index={upto_index}");
        let data = self.dir.path().join("data");
        let data = format!("--data-dir={}", data.display());
        self.run_json(&["restore", &upto, &data]).await
    }

    /// Runs every read-only command on the backup that a cluster was restored from.
    async fn check_read_only_commands(&self, restored: &Restored) -> Result<()> {
        let name = restored.backup.as_str();
        let listed = self.run_json(&["backup", "list"]).await?;
        let rows = listed.as_array().context("a list is an array")?;
        let row = rows.iter().find(|row| row["name"] == name);
        let manifest = self.run_json(&["backup", "inspect", name]).await?;
        let bytes = &manifest["snapshot"]["bytes"];
        ensure!(
            row.is_some_and(|row| row["state"] == "complete" && row["bytes"] == *bytes),
            "{name} is listed in {listed}, and is {manifest}"
        );
        let verified = self
            .run_json(&["backup", "verify", name, "--with-log"])
            .await?;
        let end = verified["log"]["index"].as_u64();
        ensure!(
            end >= Some(restored.log_id.index),
            "behind {name}, where {restored:?} is from, this machine finds {verified}"
        );
        let file = self.dir.path().join("exported");
        let export = ["backup", "export", name, &file.to_string_lossy()];
        self.run_json(&export).await?;
        ensure!(
            *bytes == file.metadata()?.len(),
            "{name} is exported to another length than {bytes}"
        );
        Ok(())
    }
}
