//! Fails when a request takes more instructions than it did. Small rises are invisible in timings, and add up.

use crate::build::cargo::cargo;
use crate::process::{output, program, succeeded};
use crate::skips::Skipped;
use anyhow::{Context, Result, bail};

/// Per request of one client of `taskstore dev`. Lower it after a gain, and raise it only with a reason.
const RECORDED: u64 = 110_000;
const TOLERANCE_PERCENT: u64 = 3;
/// Another compiler or architecture needs another figure.
const RECORDED_WITH: (&str, &str) = ("rustc 1.100.", "x86_64");

pub async fn check() -> Result<()> {
    let (compiler, architecture) = RECORDED_WITH;
    let rustc = output(&mut program("rustc", ["--version"])).await?;
    if !rustc.starts_with(compiler) || std::env::consts::ARCH != architecture {
        bail!(Skipped(
            "the figure was recorded with another compiler or architecture"
        ));
    }
    crate::host::ensure_packages(&[("valgrind", "valgrind"), ("strace", "strace")]).await?;
    let limit = RECORDED * (100 + TOLERANCE_PERCENT) / 100;
    let mut measure = cargo(&["bench-cost", "--setups=dev", "--clients=1"]);
    // With more threads, the count would depend on the machine's cores.
    measure
        .arg(format!("--instructions-max={limit}"))
        .env("TOKIO_WORKER_THREADS", "1");
    succeeded(&mut measure)
        .await
        .context("if the rise is intended, record the new figure in e2e/src/checks/instructions.rs")
}
