//! All checks by name. `cargo verify` runs every part in this order; `cargo verify fmt clippy`
//! runs those two. The last line says how many parts passed and failed.

use crate::cluster::{Cluster, Kind};
use crate::local::{self, Found};
use crate::process::{output, program};
use crate::programs::{Build, NODE, OPERATOR, cargo, workspace};
use crate::progress::say;
use crate::{alone, binaries, charts, images, manifest, page, python, stories};
use anyhow::{Context, Result, bail};
use clap::Args;
use futures::future::BoxFuture;
use std::process::ExitCode;
use std::time::Instant;
use tokio::process::Command;

/// Which parts to run, and how much of them.
#[derive(Args, Debug)]
pub struct Selection {
    /// Names of parts; all without any.
    pub parts: Vec<String>,
    /// Runs every trial of the random tests and every story, as before a release.
    #[arg(long)]
    pub all: bool,
    /// Any text. It chooses the trials of the random tests and those stories that were never played here.
    #[arg(long, value_name = "TEXT")]
    pub seed: Option<String>,
    /// Prints the names and ends.
    #[arg(long)]
    pub list: bool,
}

/// How much of the random tests and of the stories a run takes.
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

/// Returns the parts in the order of a run. The quickest come first, so that a slip shows in seconds.
fn parts() -> Vec<Part> {
    parts! {
        "fmt" "formatting of Rust and Go" => |_| fmt();
        "imports" "who imports whom, and what a file must hold" => |_| only("tidy");
        "clippy" "lints of all code" => |_| clippy();
        "generated" "committed YAML and code equal what the types and the protocol generate" => |_| only("generated");
        "test" "all tests that need no cluster" => test;
        "python" "the Python package: lints, types, tests and its page" => |_| python::check();
        "azure" "backups in Azure's storage, which its emulator plays" => |_| azure();
        "upgrade" "a rolling update under load, from the earlier program that TASKSTORE_EARLIER names" => |_| upgrade();
        "workflow" "the workflow that publishes a release" => |_| workflow();
        "charts" "charts lint and render, also to charts/install.yaml" => |_| charts();
        "images" "both images hold one file and do not run as root; with --all, they are small" => image_contents;
        "page" "the page of a store in a real browser" => |_| page::check();
        "operator" "a crash at every effect of a create before a real API server, and what 20 clusters cost" => |_| before_api_server();
        "stories" "user stories on a real Kubernetes" => play;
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
        bail!("no part is called {unknown:?}; --list shows all");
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
            eprintln!("To run it again: cargo verify {} {extent}", part.name);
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

/// Runs one test program, which every crate may have.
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
        say("left out: TASKSTORE_EARLIER names no `taskstore` of an earlier release");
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

/// The images are built as people pull them only with `--all`, because that takes many minutes.
async fn image_contents(extent: Extent) -> Result<()> {
    if given().is_some() {
        say("left out: a cluster of yours runs the images that you built and pushed");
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

/// Plays one story of the operator; `cargo operator` plays all.
async fn before_api_server() -> Result<()> {
    let arguments = ["--clusters", "20", "--story", "create-3"]
        .map(String::from)
        .to_vec();
    alone::main(&alone::Selection { arguments }).await
}

/// Plays stories. A cluster that this brought up is taken down again; one that was there stays.
async fn play(extent: Extent) -> Result<()> {
    let selection = stories::Selection {
        names: Vec::new(),
        slice: match extent {
            Extent::All => None,
            Extent::Sample(seed) => Some(seed),
        },
        repeat: 1,
        minutes: 1,
        // Stories mostly wait; those that need their nodes for themselves run alone in any case.
        jobs: 3,
        kubeconfig: given(),
        keep: false,
        installed: false,
        list: false,
    };
    let cluster = Cluster::open(selection.kubeconfig.as_deref()).await?;
    let report = stories::run(&cluster, &selection).await;
    if cluster.kind == Kind::Local(Found::Made) {
        local::down(local::Buckets::Go)
            .await
            .context("take the cluster down after the stories")?;
    }
    let report = report?;
    eprint!("{}", report.figures.table());
    if !report.failed.is_empty() {
        bail!(
            "{} of {} stories failed:\n{}",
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

/// Cargo's output goes straight to the reader, because cargo shows its own progress.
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
