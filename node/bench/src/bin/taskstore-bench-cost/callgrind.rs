//! Runs a binary under Callgrind, and resets and dumps its counters while it runs.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;
use tokio::time::timeout;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// Callgrind slows a member down about fifty times, so it gets longer election timeouts.
///
/// With `prctl(PR_GET_AUXV)`, rustix would find the vDSO that Valgrind has unmapped, and crash. strace makes `prctl`
/// fail, so that rustix reads `/proc/self/auxv`, which Valgrind emulates. `-D` keeps the process id.
const WRAPPER: &str = r#"#!/bin/sh
dir=${0%/*}
[ "$1" = member ] && set -- "$@" --election-ms-min=4000 --election-ms-max=7000
exec strace -D -f --seccomp-bpf -qq -o /dev/null -e trace=prctl -e inject=prctl:error=EINVAL \
    valgrind --quiet --tool=callgrind --collect-systime=yes --separate-recs=1 --compress-strings=no \
    --vgdb-prefix="$dir/vgdb" --callgrind-out-file="$dir/callgrind.%p" "$dir/taskstore" "$@"
"#;

pub async fn check_tools() -> Result<()> {
    for tool in ["valgrind", "strace"] {
        let version = Command::new(tool).arg("--version").output().await;
        version.with_context(|| {
            format!("{tool} is required; on Debian, run `apt-get install {tool}`")
        })?;
    }
    Ok(())
}

pub struct Callgrind {
    dir: PathBuf,
    wrapper: PathBuf,
}

impl Callgrind {
    pub fn new(binary: &Path, dir: &Path) -> Result<Callgrind> {
        let dir = dir.canonicalize()?;
        let wrapper = dir.join("profiled-taskstore");
        symlink(binary, dir.join("taskstore"))?;
        fs::write(&wrapper, WRAPPER)?;
        fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755))?;
        Ok(Callgrind { dir, wrapper })
    }

    /// A script that takes the arguments of `taskstore`.
    pub fn wrapper(&self) -> &Path {
        &self.wrapper
    }

    /// Discards a first dump, because the command `zero` would keep the counts of system calls.
    pub async fn reset(&self, pid: u32) -> Result<()> {
        self.send(pid, "dump").await
    }

    /// Writes the profile and returns its path. Call it once per process, after `reset`.
    pub async fn dump(&self, pid: u32) -> Result<PathBuf> {
        self.send(pid, "dump").await?;
        Ok(self.dir.join(format!("callgrind.{pid}.2")))
    }

    async fn send(&self, pid: u32, command: &str) -> Result<()> {
        let mut vgdb = Command::new("vgdb");
        // The process is busy and notices the command by itself.
        vgdb.arg("--max-invoke-ms=0")
            .arg(format!("--vgdb-prefix={}/vgdb", self.dir.display()))
            .arg(format!("--pid={pid}"))
            .arg(command)
            .kill_on_drop(true);
        let output = timeout(COMMAND_TIMEOUT, vgdb.output()).await;
        let output = output
            .context("Callgrind does not respond")?
            .context("cannot run vgdb")?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "vgdb {command} failed: {error}");
        Ok(())
    }
}
