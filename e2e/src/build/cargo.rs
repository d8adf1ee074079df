//! Builds this checkout's binaries.

use crate::build::architecture::Architecture;
use crate::host;
use crate::process::{output, program};
use crate::progress::step;
use anyhow::{Context, Result, ensure};
use load::build::{STATIC_GLIBC, static_target};
use serde::Deserialize;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use tokio::sync::Mutex;

/// The member.
pub const NODE: &str = "taskstore";
/// A member that simulates the next version, with one more feature level.
pub const NEXT_NODE: &str = "taskstore-next-version";
/// The outbox relay, which is in the member image.
pub const RELAY: &str = "taskstore-relay";
pub const OPERATOR: &str = "taskstore-operator";
pub const PLUGIN: &str = "kubectl-taskstore";

/// Tests enable these, so the binaries do too, and the member's crates are compiled once. They only add idle hooks.
const TEST_FEATURES: &str =
    "--features=taskstore-backup/testing,taskstore-raft/testing,taskstore-service/testing";
/// The same, by the names that `taskstore-node` has for these crates.
const NODE_TEST_FEATURES: &str = "backup/testing,raft/testing,service/testing";

/// How a static binary is built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Build {
    /// For the demo and the tests.
    Dev,
    /// For releases.
    Image,
}

impl Build {
    pub(super) fn profile(self) -> &'static str {
        match self {
            Self::Dev => "dev",
            Self::Image => "image",
        }
    }

    pub(super) fn directory(self) -> &'static str {
        match self {
            Self::Dev => "debug",
            Self::Image => "image",
        }
    }
}

/// Builds these binaries as `cargo test` does, and returns their directory.
pub async fn compile(names: &[&str]) -> Result<PathBuf> {
    let mut build = cargo(&["build", "--workspace", TEST_FEATURES]);
    run(names, build.args(bins(names))).await?;
    Ok(target_dir().await?.join(Build::Dev.directory()))
}

/// Compiles an example, and returns its path.
pub async fn example(name: &str) -> Result<PathBuf> {
    let mut build = cargo(&["build", "--workspace", "--example", name]);
    run(&[name], &mut build).await?;
    let dir = target_dir().await?.join(Build::Dev.directory());
    Ok(dir.join("examples").join(name))
}

/// Builds binaries with a static glibc for this machine, which run in an empty image. Returns their directory.
pub async fn compile_static(build: Build, names: &[&str]) -> Result<PathBuf> {
    let mut dirs = compile_for(build, names, &[Architecture::here()?]).await?;
    dirs.pop().context("an architecture has a directory")
}

/// Builds static binaries for these architectures concurrently, and returns the directory of each.
pub async fn compile_for(
    build: Build,
    names: &[&str],
    architectures: &[Architecture],
) -> Result<Vec<PathBuf>> {
    let here = Architecture::here()?;
    if build == Build::Dev && here == Architecture::X86_64 && architectures == [here] {
        return Ok(vec![link_statically(names).await?]);
    }
    let (host, target_dir) = (host_triple().await?, target_dir().await?);
    let mut command = cargo(&["build", "--profile", build.profile()]);
    let mut dirs = Vec::new();
    for architecture in architectures {
        let target = host.replacen(here.rust, architecture.rust, 1);
        command.args(static_target(&target));
        if *architecture != here {
            let linker = cross_linker(&target, architecture).await?;
            command.arg(format!("--config=target.{target}.linker='{linker}'"));
        }
        dirs.push(target_dir.join(target).join(build.directory()));
    }
    run(names, command.args(bins(names))).await?;
    Ok(dirs)
}

/// Passes the flag to the binaries alone, so that they reuse the libraries of all other builds. That would not link on
/// arm64: see `static_target`.
async fn link_statically(names: &[&str]) -> Result<PathBuf> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());
    let _guard = ONE_AT_A_TIME.lock().await;
    let built = target_dir().await?.join(Build::Dev.directory());
    let dir = built.join("static");
    fs::create_dir_all(&dir)?;
    for name in names {
        let (package, features) = match *name {
            RELAY => (RELAY, ""),
            OPERATOR | PLUGIN => (OPERATOR, ""),
            _ => ("taskstore-node", NODE_TEST_FEATURES),
        };
        let mut link = cargo(&["rustc", "--package", package, "--bin", name]);
        link.arg(format!("--features=taskstore-features,{features}"))
            .args(["--", "-Cstrip=symbols"])
            .args(STATIC_GLIBC);
        run(&[name], &mut link).await?;
        // The next build replaces the file. A rename keeps an earlier copy whole while it is read.
        let copy = dir.join(format!("{name}.new"));
        fs::copy(built.join(name), &copy)?;
        fs::rename(copy, dir.join(name))?;
    }
    Ok(dir)
}

async fn cross_linker(target: &str, architecture: &Architecture) -> Result<String> {
    let mut rustc = program("rustc", ["--print=target-libdir", "--target", target]);
    let library = output(&mut rustc).await?;
    ensure!(
        Path::new(library.trim()).is_dir(),
        "Rust has no library for {target}: run `rustup target add {target}`, or skip it with --native-only"
    );
    let package = format!("gcc-{}-linux-gnu", architecture.rust.replace('_', "-"));
    let linker = format!("{}-linux-gnu-gcc", architecture.rust);
    host::ensure_packages(&[(&package, &linker)]).await?;
    Ok(linker)
}

pub(super) fn bins<'a>(names: &[&'a str]) -> impl Iterator<Item = &'a str> {
    names.iter().flat_map(|name| ["--bin", name])
}

async fn run(names: &[&str], build: &mut tokio::process::Command) -> Result<()> {
    let name = format!("Compile {}", names.join(", "));
    step(&name, output(build)).await.map(drop)
}

pub fn cargo(arguments: &[&str]) -> tokio::process::Command {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    in_checkout(program(cargo, arguments))
}

/// Also removes this package's variables, because a build script that reads them would rerun and trigger a rebuild.
pub fn in_checkout(mut command: tokio::process::Command) -> tokio::process::Command {
    let inherited = std::env::vars_os().map(|(name, _)| name).filter(|name| {
        let name = name.to_string_lossy();
        name.starts_with("CARGO_MANIFEST_") || name.starts_with("CARGO_PKG_")
    });
    for name in inherited {
        command.env_remove(name);
    }
    command.current_dir(workspace());
    command
}

pub async fn target_dir() -> Result<PathBuf> {
    #[derive(Deserialize)]
    struct Metadata {
        target_directory: PathBuf,
    }
    let text = output(&mut cargo(&["metadata", "--no-deps", "--format-version=1"])).await?;
    Ok(serde_json::from_str::<Metadata>(&text)?.target_directory)
}

pub async fn host_triple() -> Result<String> {
    let text = output(&mut program("rustc", ["--print=host-tuple"])).await?;
    Ok(text.trim().to_owned())
}

pub fn workspace() -> &'static Path {
    harness()
        .parent()
        .expect("this crate is one level below the workspace")
}

/// This crate's directory in the current checkout. The binary may have been built in another checkout that shares the
/// target directory.
pub fn harness() -> &'static Path {
    static DIR: LazyLock<PathBuf> = LazyLock::new(|| {
        let now = std::env::var_os("CARGO_MANIFEST_DIR");
        now.map_or_else(|| env!("CARGO_MANIFEST_DIR").into(), PathBuf::from)
    });
    &DIR
}
