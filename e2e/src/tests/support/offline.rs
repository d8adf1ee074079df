//! Checks that the bucket and the encryption key are enough without Kubernetes. The CLI lists, verifies, exports and
//! restores a backup, and must get the state that the restored cluster reports.

use crate::cluster::bucket;
use crate::process::{output, program};
use crate::programs::{self, NODE};
use crate::tests::Story;
use anyhow::{Context, Result, ensure};
use crds::TaskStoreBackupStatus;
use crds::status::{Identity, Restored};
use serde_json::Value;
use std::path::PathBuf;
use tempfile::TempDir;

/// Checks that this machine restores the same state as the store did. `was` is the store whose backups were
/// read.
pub async fn agrees(story: &Story, was: &Identity, restored: &Restored) -> Result<()> {
    let laptop = Laptop::new(story, &was.cluster_id, was.incarnation).await?;
    laptop.looks_at(restored).await?;
    let said = laptop.restore(restored.log_id.index).await?;
    ensure!(
        said["log_id"]["index"] == restored.log_id.index
            && said["state_hash"] == restored.state_hash.as_str(),
        "the same bucket leads this machine to {said}, and the store to {restored:?}"
    );
    Ok(())
}

/// Runs a restore test: the previous backup plus the log must reproduce the newest backup.
pub async fn compares(story: &Story, of: &Identity) -> Result<()> {
    let laptop = Laptop::new(story, &of.cluster_id, of.incarnation).await?;
    let drilled = laptop.says(&["backup", "drill"]).await?;
    ensure!(
        drilled["compared"].is_string(),
        "the offline restore test compared nothing: {drilled}"
    );
    Ok(())
}

/// Checks that this machine restores from a backup what the backup's status says.
pub async fn restores(story: &Story, name: &str, backup: &TaskStoreBackupStatus) -> Result<()> {
    let of = backup.lineage.as_ref().context("it is in a folder")?;
    let end = backup.log_id.as_ref().context("it has an end")?;
    let laptop = Laptop::new(story, &of.cluster_id, of.incarnation).await?;
    let said = laptop.restore(end.index).await?;
    ensure!(
        said["backup"] == name
            && said["log_id"]["index"] == end.index
            && said["tasks"].as_i64() == backup.tasks,
        "this machine restores {said} where the backup says {backup:?}"
    );
    Ok(())
}

/// A directory in which `taskstore` works, and the arguments that describe the bucket.
struct Laptop {
    taskstore: PathBuf,
    folder: TempDir,
    bucket: Vec<String>,
}

impl Laptop {
    async fn new(story: &Story, cluster_id: &str, incarnation: u16) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let keys = folder.path().join("keys");
        bucket::write_keys(&keys)?;
        let bucket = vec![
            format!("--url={}", bucket::url(&story.namespace)),
            format!("--endpoint={}", bucket::endpoint_here()),
            "--path-style".to_owned(),
            format!("--ca-file={}", bucket::ca_file().display()),
            format!("--encryption-keys-dir={}", keys.display()),
            format!("--cluster-id={cluster_id}"),
            format!("--incarnation={incarnation}"),
        ];
        Ok(Self {
            taskstore: programs::compile(&[NODE]).await?.join(NODE),
            folder,
            bucket,
        })
    }

    async fn says(&self, arguments: &[&str]) -> Result<Value> {
        let mut taskstore = program(&self.taskstore, arguments);
        taskstore.arg("--json").args(&self.bucket);
        taskstore.envs(bucket::credentials()?);
        let said = output(&mut taskstore).await?;
        serde_json::from_str(&said).with_context(|| format!("the output is not JSON: {said}"))
    }

    async fn restore(&self, upto_index: u64) -> Result<Value> {
        let upto = format!("--upto-index={upto_index}");
        let data = self.folder.path().join("data");
        let data = format!("--data-dir={}", data.display());
        self.says(&["restore", &upto, &data]).await
    }

    /// Runs every read-only command on the backup that a cluster was restored from.
    async fn looks_at(&self, restored: &Restored) -> Result<()> {
        let name = restored.backup.as_str();
        let listed = self.says(&["backup", "list"]).await?;
        let rows = listed.as_array().context("a list is an array")?;
        let row = rows.iter().find(|row| row["name"] == name);
        let manifest = self.says(&["backup", "inspect", name]).await?;
        let bytes = &manifest["snapshot"]["bytes"];
        ensure!(
            row.is_some_and(|row| row["state"] == "complete" && row["bytes"] == *bytes),
            "{name} is listed in {listed}, and is {manifest}"
        );
        let proven = self.says(&["backup", "verify", name, "--with-log"]).await?;
        let end = proven["log"]["index"].as_u64();
        ensure!(
            end >= Some(restored.log_id.index),
            "behind {name}, where {restored:?} is from, this machine finds {proven}"
        );
        let file = self.folder.path().join("exported");
        let export = ["backup", "export", name, &file.to_string_lossy()];
        self.says(&export).await?;
        ensure!(
            *bytes == file.metadata()?.len(),
            "{name} is exported to another length than {bytes}"
        );
        Ok(())
    }
}
