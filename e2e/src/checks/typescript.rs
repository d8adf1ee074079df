//! Checks the TypeScript package: formatting, lints, types, tests against a real member, and the examples in its docs.

use crate::build::cargo::{NODE, compile, workspace};
use crate::build::typescript::{ARCHIVE, QUIET_NPM, built, npm};
use crate::checks::examples;
use crate::docs::Target;
use crate::process::output;
use anyhow::Result;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

const PAGE: &str = "docs/typescript.md";
/// Follows the docs script, because Node.js runs the examples without checking their types.
const TYPE_CHECK: &str = "tsc --noEmit --strict --lib es2025 --module nodenext --types node \
                          --allowImportingTsExtensions --skipDefaultLibCheck *.ts\n";

pub async fn check() -> Result<()> {
    let package = built().await?;
    let binaries = compile(&[NODE]).await?;
    let mut lint = npm(&package, &["run", "lint"]);
    let mut tests = npm(&package, &["test"]);
    tests.env("TASKSTORE", binaries.join(NODE));
    tokio::try_join!(
        output(&mut lint),
        output(&mut tests),
        docs(workspace(), &package, &binaries)
    )?;
    Ok(())
}

/// Runs and type-checks the examples of the docs in `root`, in a new project that installs the archive.
pub async fn docs(root: &Path, package: &Path, binaries: &Path) -> Result<()> {
    let page = root.join(PAGE);
    let commands = examples::read(&page, Target::TypeScript)? + TYPE_CHECK;
    let dir = tempfile::tempdir()?;
    let project = dir.path().join("app");
    fs::create_dir(&project)?;
    // The examples find their other dependencies, at the pinned versions, in the parent directory.
    let tools = package.join("node_modules");
    symlink(&tools, dir.path().join("node_modules"))?;
    fs::copy(package.join(ARCHIVE), project.join(ARCHIVE))?;
    let path = [binaries.to_owned(), tools.join(".bin")];
    let mut bash = examples::bash(&commands, &project, &path)?;
    bash.envs(QUIET_NPM).env("npm_config_offline", "true");
    examples::run(&page, &mut bash).await?;
    examples::check_manifest("docs/clients.md", "worker.yaml")
}
