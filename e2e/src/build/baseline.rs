//! The supported earlier releases: their files from the git history, and their binaries.

use crate::build::cache::{self, Key};
use crate::build::cargo::{NODE, OPERATOR, cargo, host_triple, workspace};
use crate::process::{output, program};
use crate::progress::step;
use crate::skips::Skipped;
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use tokio::process::Command;

pub struct Baseline {
    pub commit: &'static str,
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
/// The last version with peer protocol 2, which sends whole snapshots.
pub const LEVEL_8: Baseline = Baseline {
    commit: "84ad05cdc49515f7a3a7fc42f6136057ccaeb0cd",
    variable: "TASKSTORE_LEVEL_8",
};
/// The last version whose members report no recent state hashes.
pub const LEVEL_9: Baseline = Baseline {
    commit: "b3aae4e5dfba614e8711d3891448abee800e89f3",
    variable: "TASKSTORE_LEVEL_9",
};
pub const ALL: [Baseline; 5] = [OLDEST, LEVEL_6, LEVEL_7, LEVEL_8, LEVEL_9];

impl Baseline {
    pub fn is_given(&self) -> bool {
        std::env::var_os(self.variable).is_some()
    }

    /// Returns the absolute path of `taskstore`, and builds it on first use.
    pub async fn binary(&self) -> Result<PathBuf> {
        self.given_or_built(self.variable, "taskstore-node", NODE)
            .await
    }

    pub async fn operator(&self) -> Result<PathBuf> {
        let variable = format!("{}_OPERATOR", self.variable);
        self.given_or_built(&variable, OPERATOR, OPERATOR).await
    }

    async fn given_or_built(&self, variable: &str, package: &str, name: &str) -> Result<PathBuf> {
        if let Some(given) = std::env::var_os(variable) {
            return fs::canonicalize(&given).with_context(|| format!("{variable} is {given:?}"));
        }
        // The cache evicts older entries of the same name, and a check needs all releases at once.
        let entry = format!("{name}-{:.8}", self.commit);
        let key = Key::default().text(self.commit);
        let dir = cache::entry("baseline", &entry, &key, async |fresh| {
            let title = format!("Build {name} of {:.8} (once, a few minutes)", self.commit);
            step(&title, self.build(package, name, &fresh)).await
        })
        .await?;
        Ok(dir.join(name))
    }

    /// Returns the directory with the commit's files.
    pub async fn source(&self) -> Result<PathBuf> {
        let name = format!("{:.8}", self.commit);
        cache::entry("source", &name, &Key::default(), async |fresh| {
            self.require_commit().await?;
            let archive = fresh.join("source.tar");
            output(git(&["archive", self.commit, "--output"]).arg(&archive)).await?;
            output(program("tar", ["-xf"]).arg(&archive).current_dir(&fresh)).await?;
            Ok(fs::remove_file(archive)?)
        })
        .await
    }

    async fn require_commit(&self) -> Result<()> {
        let found = output(&mut git(&["cat-file", "-e", self.commit])).await;
        let why = "it needs earlier commits: use a full git clone, or run `git fetch --unshallow`";
        Ok(found.map(drop).map_err(|_| Skipped(why))?)
    }

    /// Leaves only the binary in `dir`. It is static, so that it can go into an image.
    async fn build(&self, package: &str, name: &str, dir: &Path) -> Result<()> {
        let target = dir.join("target");
        let mut build = cargo(&["build", "--profile=quick", "--locked", "--target-dir"]);
        build
            .arg(&target)
            .arg("--target=host-tuple")
            .arg("--config=build.rustflags=['-Ctarget-feature=+crt-static']")
            .args(["--package", package, "--bin", name]);
        output(build.current_dir(self.source().await?)).await?;
        let built = target.join(host_triple().await?).join("quick");
        fs::rename(built.join(name), dir.join(name))?;
        Ok(fs::remove_dir_all(target)?)
    }
}

fn git(arguments: &[&str]) -> Command {
    let mut git = program("git", arguments);
    git.current_dir(workspace());
    git
}
