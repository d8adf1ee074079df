//! The soak test as a check: one minute of it with unoptimized members, and the tests with planted failures.

use crate::build::cargo::{compile, workspace};
use crate::checks::nextest;
use crate::process::{program, succeeded};
use crate::skips;
use anyhow::{Context, Result, ensure};
use std::process::Stdio;

const SOAK: &str = "taskstore-soak";
const MEMBER: &str = "taskstore-soak-member";

pub async fn check(seed: Option<String>) -> Result<()> {
    let dir = compile(&[MEMBER, SOAK]).await?;
    let mut soak = program(dir.join(SOAK), ["--minutes=1", "--binary"]);
    soak.arg(dir.join(MEMBER))
        .args(seed.map(|seed| format!("--seed={seed}")))
        .current_dir(workspace())
        .stdout(Stdio::piped());
    let child = soak.spawn().context("start the soak test")?;
    let ended = child.wait_with_output().await?;
    let summary = String::from_utf8_lossy(&ended.stdout);
    eprint!("{summary}");
    ensure!(ended.status.success(), "see its summary ({})", ended.status);
    ensure!(
        !summary.contains("not measured"),
        "a measurement is missing"
    );
    for (fault, reason) in summary
        .lines()
        .filter_map(|row| row.split_once("not run: "))
    {
        skips::record(fault.trim(), reason);
    }
    Ok(())
}

pub async fn planted_failures() -> Result<()> {
    succeeded(&mut nextest::ignored(nextest::Suite::Soak).await?).await
}
