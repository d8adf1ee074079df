//! Checks the builds for macOS and arm64, as far as x86-64 Linux can.

use crate::build::architecture::{Architecture, MACOS_TARGET};
use crate::build::cargo::{Build, NODE, PLUGIN, cargo};
use crate::build::cross;
use crate::checks::nextest;
use crate::host;
use crate::process::succeeded;
use crate::skips::Skipped;
use anyhow::{Result, bail};

const ARM64_TARGET: &str = "aarch64-unknown-linux-gnu";
/// The tests that run `taskstore dev` and the CLI. Two of `taskstore lock` need a subreaper, which macOS lacks.
const DEV_TESTS: &str = "test(/^(command_line|data_directories|lock_command|task_command)::/) \
                         - test(/survives_sigterm|whose_guard_is_killed|arm64/)";
const NEEDS_THREAD_PRIORITY: &str = "only_the_background_thread_has_a_lower_priority";

/// Linking would need Apple's SDK.
pub async fn macos() -> Result<()> {
    let mut check = cross::zigbuild(&["check", "--bin", NODE, "--bin", PLUGIN]).await?;
    // Skips the allocator's build script, because its C code includes headers of the SDK.
    check.arg(format!(
        "--config=target.{MACOS_TARGET}.mimalloc.rustc-link-lib=[]"
    ));
    cross::compile(&mut check, MACOS_TARGET, Build::Dev).await?;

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
    let dir = cross::compile(&mut build, ARM64_TARGET, Build::Dev).await?;
    let mut test = nextest::ignored(nextest::Suite::Arm64).await?;
    succeeded(test.env("TASKSTORE_ARM64", dir.join(NODE))).await
}
