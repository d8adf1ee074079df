//! Runs the examples in a client's page of the manual, which start their own `taskstore dev`.

use crate::build::cargo::workspace;
use crate::docs::{Target, rewritten, script};
use crate::host;
use crate::process::{program, search_path};
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use tokio::process::Command;

/// Timeout of a page and its background jobs. Go may have to compile its standard library.
const SECONDS_MAX: &str = "600";

pub fn read(page: &str, target: Target) -> Result<String> {
    let text = fs::read_to_string(workspace().join(page)).with_context(|| page.to_owned())?;
    let commands = script(&text, target).with_context(|| page.to_owned())?;
    commands.with_context(|| format!("{page} has nothing to run"))
}

/// Returns the command that runs `commands` in `dir` on free ports, with `binaries` first on the PATH.
pub fn bash(commands: &str, dir: &Path, binaries: &[PathBuf]) -> Result<Command> {
    let [client, health] = host::free_ports()?;
    let serve = format!("taskstore dev --client-port {client} --health-port {health}");
    fs::write(
        dir.join("page.sh"),
        rewritten(commands, &[("taskstore dev", serve)]),
    )?;
    let known = search_path();
    let path = binaries
        .iter()
        .cloned()
        .chain(std::env::split_paths(&known));
    let mut bash = program("timeout", ["--kill-after=5", SECONDS_MAX, "bash", "-x"]);
    bash.arg("page.sh")
        .current_dir(dir)
        .env("PATH", std::env::join_paths(path)?)
        .env("TASKSTORE_ENDPOINTS", format!("127.0.0.1:{client}"));
    Ok(bash)
}
