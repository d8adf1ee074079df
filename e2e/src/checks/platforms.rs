//! Checks the builds for macOS and arm64, as far as x86-64 Linux can.

use crate::build::architecture::{Architecture, MACOS_TARGET};
use crate::build::cache::{self, Key};
use crate::build::cargo::{NODE, PLUGIN, cargo, in_checkout, target_dir};
use crate::build::{conda, python};
use crate::checks::nextest;
use crate::host;
use crate::process::{output, program, run, succeeded};
use crate::progress::step;
use crate::skips::Skipped;
use anyhow::{Context, Result, bail};
use std::fs;
use std::path::{Path, PathBuf};
use tokio::process::Command;

const ARM64_TARGET: &str = "aarch64-unknown-linux-gnu";
/// Compiles the C code of dependencies for macOS.
const ZIG: [&str; 2] = ["cargo-zigbuild==0.22.3", "ziglang==0.15.2"];
/// The tests that run `taskstore dev` and the CLI. Two of `taskstore lock` need a subreaper, which macOS lacks.
const DEV_TESTS: &str = "test(/^(command_line|data_directories|lock_command|task_command)::/) \
                         - test(/survives_sigterm|whose_guard_is_killed|arm64|before_upgrade/)";
const NEEDS_THREAD_PRIORITY: &str = "only_the_background_thread_has_a_lower_priority";

/// Linking would need Apple's SDK.
pub async fn macos() -> Result<()> {
    let zig = python::installed("zig", &ZIG).await?;
    let mut check = program(
        zig.join("bin/cargo-zigbuild"),
        ["check", "--bin", NODE, "--bin", PLUGIN],
    );
    check.env("PYTHONPATH", &zig);
    // Skips the allocator's build script, because its C code includes headers of the SDK.
    check.arg(format!(
        "--config=target.{MACOS_TARGET}.mimalloc.rustc-link-lib=[]"
    ));
    cross_compile(&mut in_checkout(check), MACOS_TARGET).await?;

    let filter = format!(
        "(package(taskstore-storage) - test({NEEDS_THREAD_PRIORITY})) | (binary(members) & ({DEV_TESTS}))"
    );
    let portable = "--config=build.rustflags=['--cfg=portable']";
    let mut tests = nextest::tests(&[portable, "--run-ignored=all"]).await?;
    succeeded(tests.args(["--filterset", &filter])).await
}

pub async fn arm64() -> Result<()> {
    if Architecture::here()? != Architecture::X86_64 {
        bail!(Skipped("it needs an x86-64 host"));
    }
    const LINKER: &str = "aarch64-linux-gnu-gcc";
    host::ensure_packages(&[
        ("gcc-aarch64-linux-gnu", LINKER),
        ("libc6-dev-arm64-cross", "/usr/aarch64-linux-gnu/lib/libc.a"),
        ("qemu-user", "qemu-aarch64"),
    ])
    .await?;
    let mut build = cargo(&["build", "--bin", NODE]);
    let [_, flags] = load::build::static_target(ARM64_TARGET);
    build
        .arg(flags)
        .arg(format!("--config=target.{ARM64_TARGET}.linker='{LINKER}'"));
    let binary = cross_compile(&mut build, ARM64_TARGET).await?.join(NODE);
    let mut test = nextest::ignored(nextest::Suite::Arm64).await?;
    succeeded(test.env("TASKSTORE_ARM64", binary)).await
}

/// Runs a cargo command for another target, and returns the directory of its binaries. If the target is not installed,
/// cargo also compiles the standard library.
async fn cross_compile(cargo: &mut Command, target: &str) -> Result<PathBuf> {
    let dir = target_dir().await?.join("cross");
    cargo.args(["--target", target, "--target-dir"]).arg(&dir);
    let library = run(&format!("rustc --print=target-libdir --target={target}")).await?;
    if !Path::new(library.trim()).is_dir() {
        conda::tool().with_context(|| format!("run `rustup target add {target}`"))?;
        cargo.arg("-Zbuild-std").env("RUSTC_BOOTSTRAP", "1");
        cargo.env(
            "__CARGO_TESTS_ONLY_SRC_ROOT",
            standard_library_source().await?,
        );
    }
    step(&format!("Compile for {target}"), output(cargo)).await?;
    Ok(dir.join(target).join("debug"))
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
