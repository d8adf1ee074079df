//! What happens to the data of a lost store if its manifests have no options for that.

use super::gitops::{Git, await_reason, fill};
use super::s3::take_backup;
use crate::cluster::bucket;
use crate::cluster::store::{READY_TIMEOUT, has_reason};
use crate::tests::TestContext;
use anyhow::{Context, Result, ensure};
use crds::{ConditionType, Reason};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;

fn remove(object: &mut Value, field: &str) {
    object.as_object_mut().map(|it| it.remove(field));
}

pub async fn recreated_store_waits(test: TestContext) -> Result<()> {
    let mut git = Git::new(&test, 1).await?;
    remove(&mut git.spec["backup"], "whenRecreated");
    remove(&mut git.spec["backup"], "allowTakeover");
    let store = git.sync().await?;
    store.ready(1, READY_TIMEOUT).await?;
    let (_, lost) = fill(&store, "load").await?;
    git.lose_namespace().await?;

    let store = git.sync().await?;
    await_reason(&store, ConditionType::Stalled, Reason::PredecessorFound).await?;
    let stalled = store.get().await?;
    ensure!(
        !has_reason(&stalled, ConditionType::Ready, Reason::Serving),
        "an empty store serves beside its backups"
    );
    git.spec["backup"]["ignorePredecessors"] = json!([lost]);
    git.sync().await?.ready(1, READY_TIMEOUT).await.map(drop)
}

pub async fn restore_keeps_encryption(test: TestContext) -> Result<()> {
    let mut git = Git::new(&test, 1).await?;
    remove(&mut git.spec["backup"], "whenRecreated");
    let backup = git.back_up_and_lose().await?;

    remove(&mut git.spec["backup"]["destination"], "encryptionKeys");
    let store = git.restore(backup).await?;
    store.ready(1, READY_TIMEOUT).await?;
    let (_, id) = fill(&store, "after").await?;
    let (_, after) = take_backup(&store, "after").await?;
    let keys = after.destination.and_then(|it| it.encryption_keys);
    ensure!(keys.context("the backup has no keys")?.name == bucket::KEYS);
    let count = count_encrypted(&git.bucket().join(id))?;
    ensure!(count >= 2, "the bucket lacks the backup or the log");
    Ok(())
}

/// Fails if an object with data is not encrypted. Manifests are JSON, and hold none.
fn count_encrypted(dir: &Path) -> Result<usize> {
    let mut count = 0;
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            count += count_encrypted(&path)?;
        } else if path.extension().is_none_or(|it| it != "json") {
            let is_encrypted = fs::read(&path)?.starts_with(b"TSKAEAD\n");
            ensure!(is_encrypted, "{} is not encrypted", path.display());
            count += 1;
        }
    }
    Ok(count)
}
