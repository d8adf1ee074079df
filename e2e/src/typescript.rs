//! Builds and checks the TypeScript package: formatting, lints, types, tests against a real member, and the examples in
//! its docs. It is built in the cache, so that the checkout stays free of `node_modules`.

use crate::cache::{self, Key};
use crate::docs::{Target, rewritten, script};
use crate::host;
use crate::process::{output, program, search_path};
use crate::programs::{NODE, compile, workspace};
use crate::progress::step;
use crate::release::charts;
use anyhow::{Context, Result};
use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use tokio::process::Command;

const PACKAGE: &str = "node/clients/typescript";
const PAGE: &str = "docs/typescript.md";
/// What `npm pack` writes. The package has the version of the crates.
const ARCHIVE: &str = concat!("taskstore-", env!("CARGO_PKG_VERSION"), ".tgz");
/// What a developer's own builds leave in the checkout.
const NOT_SOURCES: [&str; 3] = ["dist", "node_modules", ARCHIVE];
/// Timeout of the docs script and its background jobs.
const SECONDS_MAX: &str = "600";
/// Follows the docs script, because `tsx` runs the examples without checking their types.
const TYPE_CHECK: &str = "tsc --noEmit --strict --lib es2023 --module nodenext --types node \
                          --allowImportingTsExtensions --skipDefaultLibCheck *.ts\n";
const QUIET_NPM: [(&str, &str); 3] = [
    ("npm_config_audit", "false"),
    ("npm_config_fund", "false"),
    ("npm_config_update_notifier", "false"),
];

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

/// Returns the package as an npm archive.
pub async fn archive() -> Result<PathBuf> {
    Ok(built().await?.join(ARCHIVE))
}

/// Returns a directory with the package's sources, its tools, its compiled code and its archive.
async fn built() -> Result<PathBuf> {
    let tools = tools().await?;
    let root = workspace().join(PACKAGE);
    let mut files = vec![(PathBuf::from("LICENSE"), workspace().join("LICENSE"))];
    for file in sources(&root)? {
        files.push((file.strip_prefix(&root)?.to_owned(), file));
    }
    let key = files.iter().try_fold(Key::default(), |key, (name, file)| {
        key.text(name.as_os_str().as_encoded_bytes()).file(file)
    })?;
    cache::entry("npm", "typescript", &key, async |fresh| {
        for (name, file) in &files {
            let copy = fresh.join(name);
            fs::create_dir_all(copy.parent().context("a file has a directory")?)?;
            fs::copy(file, copy)?;
        }
        symlink(&tools, fresh.join("node_modules"))?;
        let mut pack = npm(&fresh, &["pack"]);
        step("Build the TypeScript package", output(&mut pack)).await?;
        let packed = fs::metadata(fresh.join(ARCHIVE)).map(drop);
        packed.with_context(|| format!("{ARCHIVE}: package.json must have the crates' version"))
    })
    .await
}

fn sources(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if NOT_SOURCES.iter().any(|name| path.ends_with(name)) {
            continue;
        }
        match path.is_dir() {
            true => files.extend(sources(&path)?),
            false => files.push(path),
        }
    }
    files.sort();
    Ok(files)
}

/// Installs the package's development dependencies, and returns their `node_modules` directory.
async fn tools() -> Result<PathBuf> {
    const FILES: [&str; 2] = ["package.json", "package-lock.json"];
    host::ensure_packages(&[("nodejs", "node"), ("npm", "npm")]).await?;
    let root = workspace().join(PACKAGE);
    let key = FILES
        .iter()
        .try_fold(Key::default(), |key, name| key.file(&root.join(name)))?;
    let dir = cache::entry("npm", "typescript-tools", &key, async |fresh| {
        for name in FILES {
            fs::copy(root.join(name), fresh.join(name))?;
        }
        let mut install = npm(&fresh, &["ci", "--include=dev", "--ignore-scripts"]);
        let title = "Install the tools for TypeScript (once)";
        step(title, output(&mut install)).await.map(drop)
    })
    .await?;
    Ok(dir.join("node_modules"))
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

fn npm(dir: &Path, arguments: &[&str]) -> Command {
    let mut command = program("npm", arguments);
    command.current_dir(dir).envs(QUIET_NPM);
    command
}

fn free_port() -> Result<u16> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?.port())
}
