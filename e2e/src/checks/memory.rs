//! The overload test: three members under a real memory limit and volume size.

use crate::build::cargo::cargo;
use crate::checks::nextest;
use crate::host::ensure_packages;
use crate::process::{output, program, succeeded};
use crate::progress::step;
use crate::skips::Skipped;
use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use std::path::{Path, PathBuf};

const PACKAGES: &[(&str, &str)] = &[("e2fsprogs", "mkfs.ext4"), ("util-linux", "unshare")];
const CARGO_TEST: &[&str] = &["test", "--workspace", "--test", "members"];
const SAMPLE_TESTS: usize = 1;
/// Parts of the names that no sample has: these take over a minute or run without a limit.
const NOT_SAMPLED: &[&str] = &["with_faults", "claims::", "overfull::", "quotas::"];

/// Runs the sample of tests that `seed` chooses, or all of them without one.
pub async fn check(seed: Option<String>) -> Result<()> {
    if !rustix::process::geteuid().is_root() {
        bail!(Skipped("creating cgroups needs root"));
    }
    if !Path::new("/dev/loop-control").exists() {
        bail!(Skipped("this machine has no loop devices"));
    }
    ensure_packages(PACKAGES).await?;
    let mut test = nextest::ignored(nextest::Suite::Memory).await?;
    // Each test needs up to 1.5 GiB of memory and 8 GiB of disk.
    test.args(["--test-threads=1", "--success-output=final"]);
    if let Some(seed) = seed {
        test.args(sample(&seed).await?);
    }
    succeeded(&mut test).await
}

/// Builds the test binary. Fails if it lacks one of these tests, because a run of no tests would pass.
pub async fn binary_with(tests: &[&str]) -> Result<PathBuf> {
    let mut build = cargo(CARGO_TEST);
    build.args(["--no-run", "--message-format=json-render-diagnostics"]);
    let messages = step("Compile the memory tests", output(&mut build)).await?;
    let binary = executable(&messages).context("cargo built no test binary")?;
    let list = output(&mut program(&binary, ["--ignored", "--list"])).await?;
    for name in tests {
        ensure!(list.contains(&format!("{name}: test")), "no test {name}");
    }
    Ok(binary)
}

fn executable(messages: &str) -> Option<PathBuf> {
    let mut messages = messages.lines().flat_map(serde_json::from_str::<Value>);
    let artifact = messages.find(|message| message["target"]["name"] == "members")?;
    artifact["executable"].as_str().map(PathBuf::from)
}

async fn sample(seed: &str) -> Result<Vec<String>> {
    let list = output(cargo(CARGO_TEST).args(["--", "--ignored", "--list", "memory::"])).await?;
    let names = list.lines().filter_map(|line| line.strip_suffix(": test"));
    let fast = names.filter(|name| !NOT_SAMPLED.iter().any(|part| name.contains(part)));
    let mut names: Vec<String> = fast.map(String::from).collect();
    ensure!(names.len() >= SAMPLE_TESTS, "too few tests in:\n{list}");
    crate::sample::shuffle(&mut names, seed);
    names.truncate(SAMPLE_TESTS);
    Ok(names)
}
