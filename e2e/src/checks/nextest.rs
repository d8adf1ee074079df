//! Runs Rust tests with cargo-nextest, which overlaps test binaries and fails if no test is selected.

use crate::build::cargo::cargo;
use crate::build::tools;
use crate::process::search_path;
use anyhow::{Context, Result};
use tokio::process::Command;

/// The command for the workspace's tests that these arguments select.
pub async fn tests(arguments: &[&str]) -> Result<Command> {
    let nextest = tools::cargo_subcommand("cargo-nextest", "0.9.132").await?;
    let dir = nextest
        .parent()
        .context("a file has a directory")?
        .to_owned();
    let known = search_path();
    let path = std::iter::once(dir).chain(std::env::split_paths(&known));
    let mut command = cargo(&["quick-nextest", "--workspace", "--no-tests=fail"]);
    command
        .args(arguments)
        .env("PATH", std::env::join_paths(path)?);
    Ok(command)
}

/// The command for the ignored tests of one test binary that a filterset selects.
pub async fn ignored(binary: &str, filterset: &str) -> Result<Command> {
    tests(&[
        "--test",
        binary,
        "--run-ignored=only",
        "--filterset",
        filterset,
    ])
    .await
}
