//! Builds the TypeScript package in the cache, so that the checkout stays free of `node_modules`.

use crate::build::cache::{self, Key};
use crate::build::cargo::workspace;
use crate::host;
use crate::process::{output, program};
use crate::progress::step;
use anyhow::{Context, Result};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use tokio::process::Command;

pub const PACKAGE: &str = "node/clients/typescript";
/// What `npm pack` writes. The package has the version of the crates.
pub const ARCHIVE: &str = concat!("taskstore-", env!("CARGO_PKG_VERSION"), ".tgz");
/// What a developer's own builds leave in the checkout.
const NOT_SOURCES: [&str; 3] = ["dist", "node_modules", ARCHIVE];
pub const QUIET_NPM: [(&str, &str); 3] = [
    ("npm_config_audit", "false"),
    ("npm_config_fund", "false"),
    ("npm_config_update_notifier", "false"),
];

/// Returns the package as an npm archive.
pub async fn archive() -> Result<PathBuf> {
    Ok(built().await?.join(ARCHIVE))
}

/// Returns a directory with the package's sources, its tools, its compiled code and its archive.
pub async fn built() -> Result<PathBuf> {
    built_from(workspace()).await
}

/// Like [`built`], for the package of another checkout.
pub async fn built_from(checkout: &Path) -> Result<PathBuf> {
    let root = checkout.join(PACKAGE);
    let tools = tools(&root).await?;
    let mut files = vec![(PathBuf::from("LICENSE"), checkout.join("LICENSE"))];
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
async fn tools(root: &Path) -> Result<PathBuf> {
    const FILES: [&str; 2] = ["package.json", "package-lock.json"];
    host::ensure_packages(&[("nodejs", "node"), ("npm", "npm")]).await?;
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

pub fn npm(dir: &Path, arguments: &[&str]) -> Command {
    let mut command = program("npm", arguments);
    command.current_dir(dir).envs(QUIET_NPM);
    command
}
