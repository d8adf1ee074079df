//! Checks the Python package: formatting, lints, types, tests against a real member, and the examples in its docs. They
//! run concurrently, because the tests mostly wait.

use crate::docs::{Target, rewritten, script};
use crate::process::{output, program, search_path};
use crate::programs::{NODE, compile, workspace};
use crate::release::charts;
use crate::{binaries, host};
use anyhow::{Context, Result};
use std::ffi::OsString;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use tokio::process::Command;

pub const PACKAGE: &str = "node/clients/python";
const PAGE: &str = "docs/python.md";
/// Timeout of the docs script and its background jobs.
const SECONDS_MAX: &str = "120";
const TESTS_AT_A_TIME: &str = "-n8";

/// The package's dependencies and development tools.
pub struct Tools {
    pub dir: PathBuf,
}

impl Tools {
    /// Puts the package and its dependencies on PYTHONPATH, and keeps bytecode out of the checkout.
    pub fn add_python_path(&self, command: &mut Command) {
        let libraries = [workspace().join(PACKAGE).join("src"), self.libraries()];
        command
            .env("PYTHONPATH", joined(libraries))
            .env("PYTHONDONTWRITEBYTECODE", "1");
    }

    /// Returns a PATH on which these directories and the tools come first.
    fn path(&self, first: &[PathBuf]) -> OsString {
        let known = search_path();
        let tools = [self.libraries().join("bin")];
        let dirs = first.iter().cloned().chain(tools);
        joined(dirs.chain(std::env::split_paths(&known)))
    }

    fn libraries(&self) -> PathBuf {
        self.dir.join("libraries")
    }

    /// Builds a command for one of the tools, in the package's directory.
    pub fn run(&self, name: &str, arguments: &[&str]) -> Command {
        let mut command = program(name, arguments);
        self.add_python_path(&mut command);
        command
            .env("PATH", self.path(&[]))
            .current_dir(workspace().join(PACKAGE));
        command
    }
}

/// `is_full_run` adds the comparisons with Redis.
pub async fn check(is_full_run: bool) -> Result<()> {
    host::ensure_packages(&[("redis-server", "redis-server")]).await?;
    let tools = binaries::python().await?;
    let built = compile(&[NODE]).await?;
    let manifest = workspace()
        .join(PACKAGE)
        .join("examples/reports/kubernetes.yaml");
    let manifest = fs::read_to_string(&manifest).with_context(|| format!("{manifest:?}"))?;
    charts::read(&manifest).context("the manifest of the example")?;

    let mut format = tools.run("ruff", &["format", "--no-cache", "--diff"]);
    let mut lint = tools.run("ruff", &["check", "--no-cache"]);
    let mut types = tools.run("mypy", &["--cache-dir=/dev/null", "src"]);
    let mut tests = tools.run("pytest", &["-q", "-pno:cacheprovider", TESTS_AT_A_TIME]);
    tests.env("TASKSTORE", built.join(NODE));
    if is_full_run {
        tests.env("TASKSTORE_TRIALS", "all");
    }
    tokio::try_join!(
        output(&mut format),
        output(&mut lint),
        output(&mut types),
        output(&mut tests),
        docs(&tools, built),
    )?;
    Ok(())
}

/// Runs the examples of the Python docs in a temporary directory.
async fn docs(tools: &Tools, built: PathBuf) -> Result<String> {
    let text = fs::read_to_string(workspace().join(PAGE)).context(PAGE)?;
    let commands = script(&text, Target::Python).context(PAGE)?;
    let commands = commands.with_context(|| format!("{PAGE} has nothing to run"))?;
    let (client, health) = (free_port()?, free_port()?);
    let serve = format!("taskstore dev --client-port {client} --health-port {health}");
    let package = workspace().join(PACKAGE).display().to_string();
    let words = [
        ("taskstore dev", serve),
        (&*format!("./{PACKAGE}"), package),
    ];
    let dir = tempfile::tempdir()?;
    let at = dir.path();
    fs::write(at.join("page.sh"), rewritten(&commands, &words))?;
    let mut bash = program("timeout", ["--kill-after=5", SECONDS_MAX, "bash", "-x"]);
    bash.arg("page.sh")
        .current_dir(at)
        .env("PATH", tools.path(&[built]))
        .env("TASKSTORE_ENDPOINTS", format!("127.0.0.1:{client}"));
    // The docs install the package, which must not touch this machine's Python.
    bash.env("PYTHONUSERBASE", at.join("installed"))
        .env("PIP_USER", "1")
        .env("PIP_BREAK_SYSTEM_PACKAGES", "1")
        .env("PIP_NO_INDEX", "1")
        .env("PIP_FIND_LINKS", tools.dir.join("wheels"));
    output(&mut bash).await.context(PAGE)
}

fn joined(dirs: impl IntoIterator<Item = PathBuf>) -> OsString {
    std::env::join_paths(dirs).expect("PATH entries contain no separator")
}

fn free_port() -> Result<u16> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?.port())
}

pub async fn install(dir: &Path) -> Result<()> {
    let wheels = dir.join("wheels");
    let mut collect = program("pip", ["wheel", "--quiet", "--wheel-dir"]);
    collect
        .arg(&wheels)
        .arg(workspace().join(PACKAGE).display().to_string() + "[checks]");
    output(&mut collect).await?;
    let mut others = Vec::new();
    for wheel in fs::read_dir(&wheels)? {
        let wheel = wheel?;
        let name = wheel.file_name();
        // The package itself is taken from the checkout.
        match name.to_string_lossy().starts_with("taskstore-") {
            true => fs::remove_file(wheel.path())?,
            false => others.push(wheel.path()),
        }
    }
    let mut install = program("pip", ["install", "--quiet", "--no-index", "--no-deps"]);
    install
        .arg("--target")
        .arg(dir.join("libraries"))
        .args(others);
    output(&mut install).await.map(drop)
}
