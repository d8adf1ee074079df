//! Records histories of real members under faults, and has Porcupine check them beside our own checker.

use crate::build::cargo::{harness, target_dir};
use crate::build::go::go;
use crate::checks::nextest;
use crate::process::succeeded;
use anyhow::Result;
use std::fs;

pub async fn check() -> Result<()> {
    // It stays, so that a rejected history can be read.
    let histories = target_dir().await?.join("histories");
    if histories.exists() {
        fs::remove_dir_all(&histories)?;
    }
    fs::create_dir_all(&histories)?;
    let mut record =
        nextest::tests(&["--test=members", "--run-ignored=all", "histories::"]).await?;
    record
        .env("TASKSTORE_TRIALS", "all")
        .env("TASKSTORE_HISTORIES", &histories);
    succeeded(&mut record).await?;

    let module = harness().join("porcupine");
    succeeded(go(["vet", "."]).current_dir(&module)).await?;
    succeeded(go(["test", "."]).current_dir(&module)).await?;
    succeeded(go(["run", "."]).arg(histories).current_dir(&module)).await
}
