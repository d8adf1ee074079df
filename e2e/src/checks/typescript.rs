//! Checks the TypeScript package: formatting, lints, types, tests against a real member, and the examples in its docs.

use crate::build::cargo::{NODE, compile, workspace};
use crate::build::typescript::{ARCHIVE, QUIET_NPM, built, npm};
use crate::docs::{Target, rewritten, script};
use crate::process::{output, program, search_path};
use crate::release::charts;
use anyhow::{Context, Result};
use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::Path;

const PAGE: &str = "docs/typescript.md";
/// Timeout of the docs script and its background jobs.
const SECONDS_MAX: &str = "600";
/// Follows the docs script, because `tsx` runs the examples without checking their types.
const TYPE_CHECK: &str = "tsc --noEmit --strict --lib es2023 --module nodenext --types node \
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
        docs(&package, &binaries)
    )?;
    Ok(())
}

/// Builds the conformance driver, and returns its command line.
pub async fn driver() -> Result<Vec<String>> {
    let driver = built().await?.join("dist/conformance/driver.js");
    Ok(vec!["node".to_owned(), driver.display().to_string()])
}

/// Runs and type-checks the examples of the docs, in a new project that installs the archive.
async fn docs(package: &Path, binaries: &Path) -> Result<()> {
    let text = fs::read_to_string(workspace().join(PAGE)).context(PAGE)?;
    let commands = script(&text, Target::TypeScript).context(PAGE)?;
    let commands = commands.with_context(|| format!("{PAGE} has nothing to run"))?;
    let dir = tempfile::tempdir()?;
    let project = dir.path().join("app");
    fs::create_dir(&project)?;
    // The examples find their other dependencies, at the pinned versions, in the parent directory.
    let tools = package.join("node_modules");
    symlink(&tools, dir.path().join("node_modules"))?;
    fs::copy(package.join(ARCHIVE), project.join(ARCHIVE))?;
    let (client, health) = (free_port()?, free_port()?);
    let serve = format!("taskstore dev --client-port {client} --health-port {health}");
    let commands = rewritten(&commands, &[("taskstore dev", serve)]);
    fs::write(project.join("page.sh"), commands + TYPE_CHECK)?;

    let known = search_path();
    let path = [binaries.to_owned(), tools.join(".bin")];
    let path = std::env::join_paths(path.into_iter().chain(std::env::split_paths(&known)))?;
    let mut bash = program("timeout", ["--kill-after=5", SECONDS_MAX, "bash", "-x"]);
    bash.arg("page.sh")
        .current_dir(&project)
        .envs(QUIET_NPM)
        .env("npm_config_offline", "true")
        .env("PATH", path)
        .env("TASKSTORE_ENDPOINTS", format!("127.0.0.1:{client}"));
    output(&mut bash).await.context(PAGE)?;
    let manifest = fs::read_to_string(project.join("worker.yaml")).context("worker.yaml")?;
    charts::read(&manifest).with_context(|| format!("the manifest in {PAGE}"))
}

fn free_port() -> Result<u16> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?.port())
}
