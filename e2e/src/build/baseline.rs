//! Builds earlier `taskstore` binaries for the upgrade tests, out of the git history.

use crate::build::cache::{self, Key};
use crate::build::cargo::{NODE, cargo, workspace};
use crate::process::{output, program};
use crate::progress::step;
use anyhow::{Context, Result, bail};
use std::fs;
use std::path::{Path, PathBuf};
use tokio::process::Command;

pub struct Baseline {
    commit: &'static str,
    /// Names a binary to use instead. The test reads it too.
    pub variable: &'static str,
}

/// The oldest version that a store can be upgraded from.
pub const OLDEST: Baseline = Baseline {
    commit: "98b985ff2db663fad1da22f6ef0a601b8b95ab4e",
    variable: "TASKSTORE_EARLIER",
};
/// The last version at feature level 6. An upgrade from it can be reverted.
pub const LEVEL_6: Baseline = Baseline {
    commit: "5619874aac9a3399a35afd239b29a8649a097720",
    variable: "TASKSTORE_LEVEL_6",
};
/// The last version at feature level 7, with an earlier openraft.
pub const LEVEL_7: Baseline = Baseline {
    commit: "96ce455081eadb00e4c5b45a5fff4191b6604eed",
    variable: "TASKSTORE_LEVEL_7",
};
pub const ALL: [Baseline; 3] = [OLDEST, LEVEL_6, LEVEL_7];

impl Baseline {
    pub fn is_given(&self) -> bool {
        std::env::var_os(self.variable).is_some()
    }

    /// Returns the absolute path of the binary, and builds it on first use.
    pub async fn binary(&self) -> Result<PathBuf> {
        let Baseline { commit, variable } = *self;
        if let Some(given) = std::env::var_os(variable) {
            return fs::canonicalize(&given).with_context(|| format!("{variable} is {given:?}"));
        }
        let key = Key::default().text(commit);
        let dir = cache::entry("baseline", NODE, &key, async |fresh| {
            self.require_commit().await?;
            let title = format!("Build commit {commit:.8} (once, a few minutes)");
            step(&title, self.build(&fresh)).await
        })
        .await?;
        Ok(dir.join(NODE))
    }

    async fn require_commit(&self) -> Result<()> {
        let Baseline { commit, variable } = *self;
        if output(&mut git(&["cat-file", "-e", commit])).await.is_ok() {
            return Ok(());
        }
        let is_shallow = output(&mut git(&["rev-parse", "--is-shallow-repository"])).await;
        let problem = match is_shallow.as_deref().map(str::trim) {
            Ok("true") => "this clone is shallow: run `git fetch --unshallow`",
            _ => "this checkout does not have it: use a full git clone",
        };
        bail!(
            "an upgrade test builds commit {commit:.8}, but {problem}, or set {variable} to an earlier `{NODE}` binary"
        )
    }

    /// Leaves only the binary in `dir`.
    async fn build(&self, dir: &Path) -> Result<()> {
        let source = dir.join("source");
        fs::create_dir(&source)?;
        let archive = source.join("source.tar");
        output(git(&["archive", self.commit, "--output"]).arg(&archive)).await?;
        output(program("tar", ["-xf"]).arg(&archive).current_dir(&source)).await?;
        let mut build = cargo(&[
            "build",
            "--profile=quick",
            "--locked",
            "--target-dir=target",
        ]);
        build.args(["--package=taskstore-node", "--bin", NODE]);
        output(build.current_dir(&source)).await?;
        fs::rename(source.join("target/quick").join(NODE), dir.join(NODE))?;
        Ok(fs::remove_dir_all(source)?)
    }
}

fn git(arguments: &[&str]) -> Command {
    let mut git = program("git", arguments);
    git.current_dir(workspace());
    git
}
