//! Builds the binary that a benchmark runs.

use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::process::Command;

/// The profile of the release images, but without PGO.
pub const IMAGE: &[&str] = &["programs"];
/// As `cargo install` builds, but with symbols.
pub const RELEASE_WITH_SYMBOLS: &[&str] = &[
    "build",
    "--release",
    "--config=profile.release.strip='none'",
    "--package=taskstore-node",
];

/// Builds `taskstore` from this checkout with these arguments of cargo, and returns its path.
pub async fn taskstore(arguments: &[&str]) -> Result<PathBuf> {
    binary("taskstore", arguments).await
}

pub async fn binary(name: &str, arguments: &[&str]) -> Result<PathBuf> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(arguments);
    cargo.args(["--bin", name, "--message-format=json-render-diagnostics"]);
    // Inherited package variables would rerun build scripts, and so rebuild their dependents.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_MANIFEST_") || text.starts_with("CARGO_PKG_") {
            cargo.env_remove(&name);
        }
    }
    let child = cargo.stdout(Stdio::piped()).spawn();
    let built = child
        .context("cannot run cargo")?
        .wait_with_output()
        .await?;
    ensure!(built.status.success(), "cargo failed: {}", built.status);
    let binary = String::from_utf8(built.stdout)?.lines().find_map(|line| {
        let message: Value = serde_json::from_str(line).ok()?;
        message["executable"].as_str().map(PathBuf::from)
    });
    binary.context("cargo built no binary")
}
