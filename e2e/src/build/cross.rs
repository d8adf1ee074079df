//! Compiles for other targets than this machine's: musl, macOS and arm64.

use crate::build::architecture::Architecture;
use crate::build::cache::{self, Key};
use crate::build::cargo::{Build, bins, in_checkout, target_dir};
use crate::build::{conda, python};
use crate::process::{output, program, run};
use crate::progress::step;
use crate::skips::Skipped;
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use tokio::process::Command;

pub const ZIG_VERSION: &str = "0.15.2";

/// Builds binaries that are linked statically with musl, and returns their directory.
pub async fn musl(build: Build, names: &[&str], architecture: Architecture) -> Result<PathBuf> {
    let target = format!("{}-unknown-linux-musl", architecture.rust);
    let mut zigbuild = zigbuild(&["zigbuild", "--profile", build.profile()]).await?;
    // Zig supplies musl and its startup files. Its `memcpy` is faster than that of the musl which comes with Rust.
    let mut flags = vec!["-Clink-self-contained=no"];
    // For address space randomization. Zig ignores the `-static-pie` that Rust passes for this target.
    if architecture == Architecture::X86_64 {
        flags.push("-Clink-arg=-pie");
    }
    let flags = format!("--config=target.{target}.rustflags={flags:?}");
    compile(zigbuild.args(bins(names)).arg(flags), &target, build).await
}

/// Like `cargo`, with Zig as the C compiler and the linker.
pub async fn zigbuild(arguments: &[&str]) -> Result<Command> {
    let dir = zig().await?;
    let mut command = program(dir.join("bin/cargo-zigbuild"), arguments);
    command.env("PYTHONPATH", dir);
    Ok(in_checkout(command))
}

/// Returns the directory with the Python packages of Zig and cargo-zigbuild.
pub async fn zig() -> Result<PathBuf> {
    let zig = format!("ziglang=={ZIG_VERSION}");
    python::installed("zig", &["cargo-zigbuild==0.25.1", &zig]).await
}

/// Runs a cargo command for another target, and returns the directory of its binaries. If the target is not installed,
/// cargo also compiles the standard library.
pub async fn compile(cargo: &mut Command, target: &str, build: Build) -> Result<PathBuf> {
    let dir = target_dir().await?.join("cross");
    cargo.args(["--target", target, "--target-dir"]).arg(&dir);
    let library = run(&format!("rustc --print=target-libdir --target={target}")).await?;
    if !Path::new(library.trim()).is_dir() {
        // conda-forge can be months behind Rust's releases.
        let source = standard_library_source()
            .await
            .context(Skipped("the standard library's source is unavailable"))
            .with_context(|| format!("it needs `rustup target add {target}`"))?;
        cargo.arg("-Zbuild-std").env("RUSTC_BOOTSTRAP", "1");
        cargo.env("__CARGO_TESTS_ONLY_SRC_ROOT", source);
    }
    step(&format!("Compile for {target}"), output(cargo)).await?;
    Ok(dir.join(target).join(build.directory()))
}

async fn standard_library_source() -> Result<PathBuf> {
    let rustc = run("rustc --version").await?;
    let package = format!(
        "rust-src={}",
        rustc.split(' ').nth(1).context("rustc has no version")?
    );
    let dir = cache::entry(
        "conda",
        "rust-src",
        &Key::default().text(&package),
        async |fresh| {
            let binaries = conda::install(&fresh.join("environment"), &[&package]).await?;
            Ok(fs::rename(
                binaries.with_file_name("lib/rustlib/src/rust/library"),
                fresh.join("library"),
            )?)
        },
    )
    .await?;
    Ok(dir.join("library"))
}
