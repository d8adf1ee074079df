//! Builds the oldest `taskstore` binary that a store can be upgraded from, out of the git history.

use crate::build::cache::{self, Key};
use crate::build::cargo::{NODE, cargo, workspace};
use crate::process::{output, program};
use crate::progress::step;
use anyhow::{Context, Result, bail};
use std::fs;
use std::path::{Path, PathBuf};
use tokio::process::Command;

const COMMIT: &str = "98b985ff2db663fad1da22f6ef0a601b8b95ab4e";
/// Names a binary to use instead. The upgrade test reads it too.
pub const OVERRIDE: &str = "TASKSTORE_EARLIER";

/// Returns the absolute path of the binary, and builds it on first use.
pub async fn binary() -> Result<PathBuf> {
    if let Some(given) = std::env::var_os(OVERRIDE) {
        return fs::canonicalize(&given).with_context(|| format!("{OVERRIDE} is {given:?}"));
    }
    let key = Key::default().text(COMMIT);
    let dir = cache::entry("baseline", NODE, &key, async |fresh| {
        require_commit().await?;
        let title = format!("Build commit {COMMIT:.8} (once, many minutes)");
        step(&title, build(&fresh)).await
    })
    .await?;
    Ok(dir.join(NODE))
}

async fn require_commit() -> Result<()> {
    if output(&mut git(&["cat-file", "-e", COMMIT])).await.is_ok() {
        return Ok(());
    }
    let is_shallow = output(&mut git(&["rev-parse", "--is-shallow-repository"])).await;
    let problem = match is_shallow.as_deref().map(str::trim) {
        Ok("true") => "this clone is shallow: run `git fetch --unshallow`",
        _ => "this checkout does not have it: use a full git clone",
    };
    bail!(
        "the upgrade test builds commit {COMMIT:.8}, but {problem}, or set {OVERRIDE} to an earlier `{NODE}` binary"
    )
}

/// Leaves only the binary in `dir`.
async fn build(dir: &Path) -> Result<()> {
    let source = dir.join("source");
    fs::create_dir(&source)?;
    let archive = source.join("source.tar");
    output(git(&["archive", COMMIT, "--output"]).arg(&archive)).await?;
    output(program("tar", ["-xf"]).arg(&archive).current_dir(&source)).await?;
    let mut build = cargo(&["build", "--release", "--locked", "--target-dir=target"]);
    build.args(["--package=taskstore-node", "--bin", NODE]);
    output(build.current_dir(&source)).await?;
    fs::rename(source.join("target/release").join(NODE), dir.join(NODE))?;
    Ok(fs::remove_dir_all(source)?)
}

fn git(arguments: &[&str]) -> Command {
    let mut git = program("git", arguments);
    git.current_dir(workspace());
    git
}
