//! `cargo verify`: runs all checks in order, or the named ones, and prints a summary.

use crate::cluster::local::{self, Found};
use crate::cluster::{Cluster, Kind};
use crate::process::{output, program};
use crate::programs::{Build, NODE, OPERATOR, cargo, workspace};
use crate::progress::say;
use crate::release::{charts, images, manifest};
use crate::{binaries, operator_only, page, python, tests};
use anyhow::{Context, Result, bail};
use clap::Args;
use futures::future::BoxFuture;
use std::process::ExitCode;
use std::time::Instant;
use tokio::process::Command;

#[derive(Args, Debug)]
pub struct Selection {
    /// Checks to run [default: all]
    pub parts: Vec<String>,
    /// Run all e2e tests and all iterations of the randomized tests, as before a release
    #[arg(long)]
    pub all: bool,
    /// Seed for the randomized tests and the sample of e2e tests
    #[arg(long, value_name = "TEXT")]
    pub seed: Option<String>,
    /// List the checks and exit
    #[arg(long)]
    pub list: bool,
}

/// How much of the randomized and e2e tests to run.
#[derive(Clone, Debug)]
enum Extent {
    All,
    /// A sample, which the seed chooses.
    Sample(String),
}

impl std::fmt::Display for Extent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::All => write!(f, "--all"),
            Self::Sample(seed) => write!(f, "--seed {seed}"),
        }
    }
}

struct Part {
    name: &'static str,
    what: &'static str,
    run: fn(Extent) -> BoxFuture<'static, Result<()>>,
}

macro_rules! parts {
    ($($name:literal $what:literal => $function:expr;)*) => {
        vec![$(Part {
            name: $name,
            what: $what,
            run: |extent| Box::pin($function(extent)),
        }),*]
    };
}

/// The fastest checks come first, so that a mistake shows in seconds.
fn parts() -> Vec<Part> {
    parts! {
        "fmt" "formatting of Rust and Go" => |_| fmt();
        "imports" "import rules and file conventions" => |_| only("tidy");
        "clippy" "lints of all code" => |_| clippy();
        "generated" "generated files are up to date" => |_| only("generated");
        "test" "all tests that need no cluster" => test;
        "python" "the Python package: lints, types, tests and docs" => |_| python::check();
        "azure" "backups against the Azure Storage emulator" => |_| azure();
        "upgrade" "a rolling update under load, from the older binary in TASKSTORE_EARLIER" => |_| upgrade();
        "workflow" "lints of the release workflow" => |_| workflow();
        "charts" "Helm charts, alerts and charts/install.yaml" => |_| charts();
        "images" "both images contain one file and run as non-root; with --all, their size" => image_contents;
        "ui" "the web UI in a real browser" => |_| page::check();
        "operator" "operator crashes during a create, and its load with 20 clusters, against a real API server" => |_| before_api_server();
        "e2e" "end-to-end tests on a real Kubernetes cluster" => play;
    }
}

pub async fn main(selection: &Selection) -> Result<ExitCode> {
    let all = parts();
    if selection.list {
        all.iter()
            .for_each(|part| println!("{:<10} {}", part.name, part.what));
        return Ok(ExitCode::SUCCESS);
    }
    let unknown: Vec<&String> = selection
        .parts
        .iter()
        .filter(|name| !all.iter().any(|part| part.name == **name))
        .collect();
    if !unknown.is_empty() {
        bail!("unknown checks {unknown:?}; see --list");
    }
    let chosen = all.iter().filter(|part| {
        selection.parts.is_empty() || selection.parts.iter().any(|name| name == part.name)
    });
    let extent = match (selection.all, &selection.seed) {
        (true, _) => Extent::All,
        (false, Some(seed)) => Extent::Sample(seed.clone()),
        (false, None) => Extent::Sample(format!("{:08x}", fastrand::u32(..))),
    };
    let mut lines = Vec::new();
    let mut failed = 0;
    for part in chosen {
        eprintln!("== {}: {}", part.name, part.what);
        let start = Instant::now();
        let outcome = (part.run)(extent.clone()).await;
        let seconds = start.elapsed().as_secs_f64();
        if let Err(error) = &outcome {
            eprintln!("{} failed: {error:#}", part.name);
            eprintln!("To rerun it: cargo verify {} {extent}", part.name);
            failed += 1;
        }
        lines.push(format!(
            "{:<10} {seconds:>7.1} s  {}",
            part.name,
            if outcome.is_ok() { "ok" } else { "FAILED" }
        ));
    }
    lines.iter().for_each(|line| println!("{line}"));
    println!("{} passed, {failed} failed", lines.len() - failed);
    Ok(if failed == 0 {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

async fn fmt() -> Result<()> {
    cargo_run(&["fmt", "--all", "--check"]).await?;
    let mut gofmt = program("gofmt", ["-l", "e2e/kubernetes"]);
    let unformatted = output(gofmt.current_dir(workspace())).await?;
    if !unformatted.trim().is_empty() {
        bail!("gofmt would change:\n{unformatted}");
    }
    Ok(())
}

async fn clippy() -> Result<()> {
    let mut clippy = cargo(&["quick-clippy", "--workspace", "--all-targets"]);
    succeeded(clippy.args(["--", "-D", "warnings"])).await
}

/// Runs the integration test of this name in every crate that has one.
async fn only(program: &str) -> Result<()> {
    cargo_run(&["quick-test", "--workspace", "--test", program]).await
}

async fn test(extent: Extent) -> Result<()> {
    let mut test = cargo(&["quick-test", "--workspace", "--no-fail-fast"]);
    match extent {
        Extent::All => test.env("TASKSTORE_TRIALS", "all"),
        Extent::Sample(seed) => test.env("TASKSTORE_SEED", seed),
    };
    succeeded(&mut test).await
}

async fn azure() -> Result<()> {
    let emulator = binaries::azurite().await?;
    let mut test = cargo(&["quick-test", "--workspace", "--test", "members"]);
    test.args(["--", "--ignored", "azure::"])
        .env("TASKSTORE_AZURITE", emulator);
    succeeded(&mut test).await
}

async fn upgrade() -> Result<()> {
    if std::env::var_os("TASKSTORE_EARLIER").is_none() {
        say("skipped: set TASKSTORE_EARLIER to the `taskstore` binary of an earlier release");
        return Ok(());
    }
    let mut test = cargo(&["quick-test", "--workspace", "--test", "members"]);
    succeeded(test.args(["--", "--ignored", "upgrade::"])).await
}

async fn workflow() -> Result<()> {
    let mut lint = program(
        binaries::actionlint().await?,
        ["-shellcheck=", ".github/workflows/release.yml"],
    );
    succeeded(lint.current_dir(workspace())).await
}

async fn charts() -> Result<()> {
    manifest::check().await?;
    charts::check().await
}

/// Release images take many minutes to build, so only `--all` checks them.
async fn image_contents(extent: Extent) -> Result<()> {
    if given().is_some() {
        say("skipped: an external cluster runs the images that you pushed");
        return Ok(());
    }
    crate::host::prepare().await?;
    let product = match extent {
        Extent::All => images::packed(Build::Image).await?,
        Extent::Sample(_) => images::product().await?,
    };
    for (image, name) in [(&product.node, NODE), (&product.operator, OPERATOR)] {
        let sizes = images::check(image, name).await?;
        if matches!(extent, Extent::All) {
            images::check_size(image, &sizes)?;
        }
        say(&format!(
            "{:<52} {:>6.1} MB to pull, {:>6.1} MB on disk",
            image.reference,
            sizes.archive_bytes as f64 / 1e6,
            sizes.unpacked_bytes as f64 / 1e6
        ));
    }
    Ok(())
}

/// Runs one operator scenario. `cargo operator` runs all.
async fn before_api_server() -> Result<()> {
    let arguments = ["--clusters", "20", "--story", "create-3"]
        .map(String::from)
        .to_vec();
    operator_only::main(&operator_only::Selection { arguments }).await
}

/// Runs the e2e tests, and deletes the cluster afterwards if this run created it.
async fn play(extent: Extent) -> Result<()> {
    let selection = tests::Selection {
        names: Vec::new(),
        slice: match extent {
            Extent::All => None,
            Extent::Sample(seed) => Some(seed),
        },
        repeat: 1,
        minutes: 1,
        // Tests mostly wait, and those that need exclusive access run alone anyway.
        jobs: 3,
        kubeconfig: given(),
        keep: false,
        installed: false,
        list: false,
    };
    let cluster = Cluster::open(selection.kubeconfig.as_deref()).await?;
    let report = tests::run(&cluster, &selection).await;
    if cluster.kind == Kind::Local(Found::Made) {
        local::down(local::Buckets::Go)
            .await
            .context("delete the cluster after the e2e tests")?;
    }
    let report = report?;
    eprint!("{}", report.figures.table());
    if !report.failed.is_empty() {
        bail!(
            "{} of {} e2e tests failed:\n{}",
            report.failed.len(),
            report.failed.len() + report.passed,
            report.failed.join("\n")
        );
    }
    Ok(())
}

fn given() -> Option<std::path::PathBuf> {
    std::env::var_os("TASKSTORE_KUBECONFIG").map(Into::into)
}

/// Inherits stdout and stderr, because cargo shows its own progress.
async fn cargo_run(arguments: &[&str]) -> Result<()> {
    succeeded(&mut cargo(arguments)).await
}

async fn succeeded(command: &mut Command) -> Result<()> {
    let status = command.status().await.context("start cargo")?;
    if !status.success() {
        bail!("{:?} failed ({status})", command.as_std());
    }
    Ok(())
}
