//! Follows the manual as a new user would: with a release's packages, outside the checkout, and without Rust.

use crate::build::architecture::Architecture;
use crate::build::cargo::{NODE, compile, workspace};
use crate::build::python;
use crate::build::typescript::QUIET_NPM;
use crate::checks::examples;
use crate::docs::Target;
use crate::process::{output, program, search_path};
use crate::progress::say;
use crate::release::packages::{self, Platform};
use crate::release::{components, licenses};
use anyhow::{Result, ensure};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::process::Command;

/// From the start of the installation.
const FIRST_TASK_WITHIN: Duration = Duration::from_secs(60);

pub async fn check() -> Result<()> {
    let (project, path) = (tempfile::tempdir()?, path_without_rust()?);
    let (project, path) = (project.path(), path.path());
    // A build for musl takes minutes, so only the `release` check has one. Symbols would slow down the packing.
    let stripped = tempfile::tempdir()?;
    let (built, binary) = (compile(&[NODE]).await?, stripped.path().join(NODE));
    output(program("strip", ["-o"]).arg(&binary).arg(built.join(NODE))).await?;
    let here = Architecture::here()?;
    let licenses = licenses::collect(&components::find(&[here], false).await?)?;
    tokio::try_join!(
        packages::clients(project),
        packages::binary(&binary, Platform::Linux(here), licenses.path(), project)
    )?;
    fs::write(project.join("package.json"), "{}")?;
    let client = workspace().join("node/clients/go");
    let module = format!(
        "module mail\ngo 1.27\nrequire taskstore.dev/go v0.0.0\nreplace taskstore.dev/go => {client:?}\n"
    );
    fs::write(project.join("go.mod"), module)?;

    for target in [Target::Python, Target::TypeScript] {
        let started = Instant::now();
        let printed = output(&mut page("installing", target, project, path)?).await?;
        let took = started.elapsed();
        ensure!(printed.contains("HELLO"), "no result in:\n{printed}");
        say(&format!(
            "{target:?}: the first task completed after {took:.1?}"
        ));
        ensure!(
            took <= FIRST_TASK_WITHIN,
            "the limit is {FIRST_TASK_WITHIN:?}"
        );
        fs::remove_dir_all(project.join("taskstore-data"))?;
    }

    let fixture = |target| page("testing", target, project, path);
    let pytest = python::tools().await?.libraries();
    output(fixture(Target::Python)?.env("PYTHONPATH", pytest)).await?;
    output(&mut fixture(Target::TypeScript)?).await?;
    output(
        fixture(Target::Go)?
            .env("TASKSTORE", binary)
            .env("CGO_ENABLED", "0"),
    )
    .await
    .map(drop)
}

fn page(name: &str, target: Target, project: &Path, path: &Path) -> Result<Command> {
    let commands = examples::read(&workspace().join(format!("docs/{name}.md")), target)?;
    let mut bash = examples::bash(&commands, project, &[])?;
    bash.env("PATH", path)
        .env_remove("TASKSTORE")
        .env_remove("PYTHONPATH");
    bash.envs(QUIET_NPM).env("npm_config_offline", "true");
    Ok(bash)
}

/// Links every binary on the PATH into one directory, except those of Rust and TaskStore.
fn path_without_rust() -> Result<TempDir> {
    let links = tempfile::tempdir()?;
    let path = search_path();
    for entry in std::env::split_paths(&path)
        .flat_map(fs::read_dir)
        .flatten()
    {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_hidden = ["cargo", "rust", NODE]
            .iter()
            .any(|it| name.starts_with(it));
        let link = links.path().join(name);
        if !is_hidden && !link.is_symlink() {
            symlink(entry.path(), link)?;
        }
    }
    Ok(links)
}
