//! The baseline, which is the last release: its files from the git history, and its binaries.

use crate::build::cache::{self, Key};
use crate::build::cargo::{NODE, OPERATOR, cargo, host_triple, workspace};
use crate::process::{output, program};
use crate::progress::step;
use crate::skips::Skipped;
use anyhow::{Context, Result};
use load::build::static_target;
use std::fs;
use std::path::{Path, PathBuf};
use tokio::process::Command;

const COMMIT: &str = "cbfccb15af79f2b24ac7f1fd74926c5119ae28b3";
/// Names a `taskstore` to use instead of building one. The upgrade tests read it too.
pub const VARIABLE: &str = "TASKSTORE_BASELINE";
const OPERATOR_VARIABLE: &str = "TASKSTORE_BASELINE_OPERATOR";

pub fn is_given() -> bool {
    std::env::var_os(VARIABLE).is_some()
}

/// Returns the absolute path of `taskstore`, and builds it on first use.
pub async fn binary() -> Result<PathBuf> {
    given_or_built(VARIABLE, "taskstore-node", NODE).await
}

pub async fn operator() -> Result<PathBuf> {
    given_or_built(OPERATOR_VARIABLE, OPERATOR, OPERATOR).await
}

/// Returns the directory with the commit's files.
pub async fn source() -> Result<PathBuf> {
    cache::entry("baseline", "source", &key(), async |fresh| {
        require_commit().await?;
        let archive = fresh.join("source.tar");
        output(git(&["archive", COMMIT, "--output"]).arg(&archive)).await?;
        output(program("tar", ["-xf"]).arg(&archive).current_dir(&fresh)).await?;
        Ok(fs::remove_file(archive)?)
    })
    .await
}

async fn given_or_built(variable: &str, package: &str, name: &str) -> Result<PathBuf> {
    if let Some(given) = std::env::var_os(variable) {
        return fs::canonicalize(&given).with_context(|| format!("{variable} is {given:?}"));
    }
    let dir = cache::entry("baseline", name, &key(), async |fresh| {
        let title = format!("Build {name} of {COMMIT:.8} (once, a few minutes)");
        step(&title, build(package, name, &fresh)).await
    })
    .await?;
    Ok(dir.join(name))
}

/// Leaves only the binary in `dir`. It is static, so that it can go into an image.
async fn build(package: &str, name: &str, dir: &Path) -> Result<()> {
    let (target_dir, host) = (dir.join("target"), host_triple().await?);
    let mut build = cargo(&["build", "--locked", "--package", package, "--bin", name]);
    build
        .args(static_target(&host))
        .args(["--config=profile.dev.strip='symbols'", "--target-dir"])
        .arg(&target_dir)
        .env("CARGO_INCREMENTAL", "0");
    output(build.current_dir(source().await?)).await?;
    let built = target_dir.join(host).join("debug");
    fs::rename(built.join(name), dir.join(name))?;
    Ok(fs::remove_dir_all(target_dir)?)
}

async fn require_commit() -> Result<()> {
    let found = output(&mut git(&["cat-file", "-e", COMMIT])).await;
    let why = "it needs the last release: use a full git clone, or run `git fetch --unshallow`";
    Ok(found.map(drop).map_err(|_| Skipped(why))?)
}

fn key() -> Key {
    Key::default().text(COMMIT)
}

fn git(arguments: &[&str]) -> Command {
    let mut git = program("git", arguments);
    git.current_dir(workspace());
    git
}
