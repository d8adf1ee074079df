//! Checks the Python package: formatting, lints, types, tests against a real member, and the examples in its docs. They
//! run concurrently, because the tests mostly wait.

use crate::build::cargo::{NODE, compile, workspace};
use crate::build::python::{self, PACKAGE, Tools};
use crate::checks::examples;
use crate::docs::Target;
use crate::process::output;
use crate::release::charts;
use crate::{host, skips};
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use tokio::process::Command;

const PAGES: [&str; 2] = ["docs/python.md", "docs/workflows.md"];
const TESTS_AT_A_TIME: &str = "-n8";
const PYTEST_OPTIONS: [&str; 2] = ["-q", "-pno:cacheprovider"];

/// The Debian packages that run the tests of the SQS SDKs.
const SQS_SDK_TOOLS: &[(&str, &str)] = &[
    ("default-jdk-headless", "javac"),
    ("maven", "mvn"),
    ("nodejs", "node"),
    ("npm", "npm"),
];

/// Runs the sample of long tests that `seed` chooses, and all others. Without a seed it runs everything, and installs
/// what some tests would be skipped without.
pub async fn check(seed: Option<String>) -> Result<()> {
    let is_full_run = seed.is_none();
    host::ensure_packages(&[("redis-server", "redis-server")]).await?;
    if is_full_run {
        host::ensure_packages(SQS_SDK_TOOLS).await?;
    }
    let tools = python::tools().await?;
    let built = compile(&[NODE]).await?;
    let manifest = workspace()
        .join(PACKAGE)
        .join("examples/reports/kubernetes.yaml");
    let manifest = fs::read_to_string(&manifest).with_context(|| format!("{manifest:?}"))?;
    charts::read(&manifest).context("the manifest of the example")?;

    let mut format = tools.run("ruff", &["format", "--no-cache", "--diff"]);
    let mut lint = tools.run("ruff", &["check", "--no-cache"]);
    let mut types = tools.run("mypy", &["--cache-dir=/dev/null", "src"]);
    let mut tests = tools.run("pytest", &PYTEST_OPTIONS);
    tests
        .args([TESTS_AT_A_TIME, "--dist=worksteal"])
        .args(seed.map(|seed| format!("--sample={seed}")))
        .env("TASKSTORE", built.join(NODE));
    if is_full_run {
        tests.env("TASKSTORE_TRIALS", "all");
    }
    tokio::try_join!(
        output(&mut format),
        output(&mut lint),
        output(&mut types),
        pytest(&mut tests),
        docs(workspace(), &tools, built),
    )?;
    Ok(())
}

/// Runs a pytest command, and reports the tests that it skips.
pub async fn pytest(command: &mut Command) -> Result<()> {
    let report = output(command.args(["-ra", "--color=no"])).await?;
    skipped(&report).for_each(|(tests, reason)| skips::record(tests, reason));
    Ok(())
}

/// Returns the location and reason of each skip in pytest's short summary.
fn skipped(report: &str) -> impl Iterator<Item = (&str, &str)> {
    let lines = report
        .lines()
        .filter_map(|line| line.strip_prefix("SKIPPED "));
    lines.map(|line| {
        let line = line.split_once("] ").map_or(line, |(_count, rest)| rest);
        line.split_once(": ").unwrap_or((line, "no reason given"))
    })
}

/// Runs the examples of the Python docs in `root`, each page in a temporary directory.
pub async fn docs(root: &Path, tools: &Tools, built: PathBuf) -> Result<()> {
    for page in PAGES.map(|page| root.join(page)) {
        run_page(&page, tools, built.clone()).await?;
    }
    Ok(())
}

async fn run_page(page: &Path, tools: &Tools, built: PathBuf) -> Result<()> {
    let commands = examples::read(page, Target::Python)?;
    let commands = commands.replace("./node/", &format!("{}/node/", workspace().display()));
    let dir = tempfile::tempdir()?;
    let at = dir.path();
    let mut bash = examples::bash(&commands, at, &[built, tools.libraries().join("bin")])?;
    // The docs install the package, which must not touch this machine's Python.
    bash.env("PYTHONUSERBASE", at.join("installed"))
        .env("PIP_USER", "1")
        .env("PIP_BREAK_SYSTEM_PACKAGES", "1")
        .env("PIP_NO_INDEX", "1")
        .env("PIP_FIND_LINKS", tools.dir.join("wheels"));
    examples::run(page, &mut bash).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_are_read_from_the_summary() {
        let report = "\
..s.                                                                     [100%]
=========================== short test summary info ============================
SKIPPED [1] tests/test_django.py:19: this Python has no Django 6
SKIPPED [12] tests/test_sqs.py: missing: mvn
3 passed, 13 skipped in 0.02s
";
        let wanted = [
            ("tests/test_django.py:19", "this Python has no Django 6"),
            ("tests/test_sqs.py", "missing: mvn"),
        ];
        assert_eq!(skipped(report).collect::<Vec<_>>(), wanted);
    }
}
