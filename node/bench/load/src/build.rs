//! Builds the binary that a benchmark runs.

use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::process::Command;

/// The compiler's flags for the binaries in images. `charts/Containerfile` repeats them. Cargo runs the compiler in the
/// root of the workspace.
pub const STATIC_GLIBC: [&str; 2] = [
    "-Ctarget-feature=+crt-static",
    "-Clink-arg=node/static-glibc.c",
];

/// Returns cargo's arguments for static binaries. They replace the flags in `.cargo/config.toml`.
pub fn static_target(target: &str) -> [String; 2] {
    let mut flags = STATIC_GLIBC.to_vec();
    // There, the static glibc reaches only 4,096 entries of the global offset table, and position-independent code can
    // need more. A static binary has a fixed address there anyway.
    if target.starts_with("aarch64") {
        flags.push("-Crelocation-model=static");
    }
    // Without `--target`, the flags would also apply to procedural macros, which cannot be static.
    [
        format!("--target={target}"),
        format!("--config=target.{target}.rustflags={flags:?}"),
    ]
}

/// Builds a binary as for a release image, but without PGO.
pub async fn as_in_image(name: &str) -> Result<PathBuf> {
    let mut rustc = Command::new("rustc");
    let host = rustc.arg("--print=host-tuple").output().await?.stdout;
    let [target, flags] = static_target(String::from_utf8(host)?.trim());
    binary(name, &["--workspace", "--profile=image", &target, &flags]).await
}

/// Cargo's arguments for a build like that of `cargo install`, but with symbols.
pub const RELEASE_WITH_SYMBOLS: [&str; 3] = [
    "--package=taskstore-node",
    "--release",
    "--config=profile.release.strip='none'",
];

pub async fn release_with_symbols() -> Result<PathBuf> {
    binary("taskstore", &RELEASE_WITH_SYMBOLS).await
}

async fn binary(name: &str, arguments: &[&str]) -> Result<PathBuf> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.arg("build").args(arguments);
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
