//! `cargo verify`: runs all checks in order, or the named ones, and prints a summary.

use crate::build::cargo::{Build, NODE, OPERATOR, cargo, workspace};
use crate::build::{baseline, tools};
use crate::checks::{
    cgroup_v2, conformance, go, memory, operator, outbox, python, sim, soak, typescript, ui,
};
use crate::cluster::local::{self, Startup};
use crate::cluster::{Cluster, Kind};
use crate::process::{output, program, succeeded};
use crate::progress::say;
use crate::release::{charts, dry_run, images, manifest, source_build, workflows};
use crate::skips::{self, Outcome, Policy, Skip, Skipped, Verdict};
use crate::tests;
use anyhow::{Context, Result, bail};
use clap::Args;
use futures::future::BoxFuture;
use std::process::ExitCode;
use std::time::Instant;
use tokio::process::Command;

/// The checks that `--no-cluster` skips.
const NEED_ROOT: &[&str] = &[
    "memory",
    "cgroup-v2",
    "images",
    "containerfile",
    "release",
    "e2e",
];
/// The checks that run only with `--all` or by name.
const SLOW: &[&str] = &[
    "upgrade",
    "cgroup-v2",
    "sim",
    "planted",
    "fuzz",
    "containerfile",
    "release",
];

#[derive(Args, Debug)]
pub struct Selection {
    /// Checks to run [default: all]
    #[arg(value_parser = check_name)]
    pub checks: Vec<String>,
    /// Run all e2e tests and all iterations of the randomized tests, as before a release. An unexcused skip fails
    #[arg(long)]
    pub all: bool,
    /// Let --all pass if this machine cannot run the named check or part, such as volume-expansion. Repeatable
    #[arg(long, value_name = "NAME", requires = "all")]
    pub excuse: Vec<String>,
    /// Skip the checks that need root: the cluster and its images
    #[arg(long, conflicts_with = "all")]
    pub no_cluster: bool,
    /// Seed for the randomized tests and the sample of e2e tests
    #[arg(long)]
    pub seed: Option<String>,
    /// List the checks and exit
    #[arg(long)]
    pub list: bool,
}

impl Selection {
    /// Returns why this selection skips one of its checks.
    fn skips(&self, name: &str) -> Option<Skipped> {
        if self.no_cluster && NEED_ROOT.contains(&name) {
            return Some(Skipped("it needs root"));
        }
        let is_prebuilt = name == "upgrade" && baseline::ALL.iter().all(|it| it.is_given());
        let is_wanted = self.all || !self.checks.is_empty() || is_prebuilt;
        (SLOW.contains(&name) && !is_wanted).then_some(Skipped("it runs with --all or by name"))
    }
}

/// How much of the randomized and e2e tests to run.
#[derive(Clone, Debug)]
enum Coverage {
    All,
    /// A sample, which the seed chooses.
    Sample(String),
}

impl std::fmt::Display for Coverage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::All => write!(f, "--all"),
            Self::Sample(seed) => write!(f, "--seed {seed}"),
        }
    }
}

struct Check {
    name: &'static str,
    what: &'static str,
    run: fn(Coverage) -> BoxFuture<'static, Result<()>>,
}

macro_rules! checks {
    ($($name:literal $what:literal => $function:expr;)*) => {
        vec![$(Check {
            name: $name,
            what: $what,
            run: |coverage| Box::pin($function(coverage)),
        }),*]
    };
}

/// The fastest checks come first, so that a mistake shows in seconds.
fn checks() -> Vec<Check> {
    checks! {
        "fmt" "formatting of Rust and Go" => |_| fmt();
        "imports" "import rules and file conventions" => |_| only("tidy");
        "clippy" "lints of all code" => |_| clippy();
        "generated" "generated files are up to date" => |_| only("generated");
        "test" "all tests that need no cluster" => test;
        "python" "the Python package: lints, types, tests and docs" => |coverage| python::check(matches!(coverage, Coverage::All));
        "outbox" "the outbox relay against PostgreSQL, and the examples in its docs" => outbox;
        "go" "the Go client: lints, tests with the race detector, and docs" => |_| go::check();
        "conformance" "the four clients against real members and a fault proxy" => clients;
        "typescript" "the TypeScript package: lints, types, tests and docs" => |_| typescript::check();
        "azure" "backups against the Azure Storage emulator" => |_| azure();
        "upgrade" "a rolling update under load, from the oldest supported version" => |_| upgrade();
        "ipv6" "three members on the IPv6 loopback address" => |_| ipv6();
        "memory" "overload of members under a real memory limit" => overload;
        "cgroup-v2" "the local cluster and memory limits on cgroup v2, in a virtual machine" => |_| cgroup_v2::check();
        "soak" "one minute of the soak test; with --all, planted failures too" => soak;
        "sim" "five minutes of deterministic simulation" => |_| sim::search("5");
        "planted" "the simulator finds each planted bug" => |_| sim::find_planted_bugs();
        "fuzz" "five minutes of coverage-guided fuzzing for each parser" => |_| fuzz();
        "workflow" "the GitHub workflows pass their lints and run every check" => |_| workflows::check(checks().iter().map(|check| check.name).collect());
        "charts" "Helm charts, alerts, the Argo CD health check and charts/install.yaml" => |_| charts();
        "images" "both images contain only their binaries and run as non-root; with --all, their size" => image_contents;
        "containerfile" "both images, compiled in a container as by `docker build`" => |_| source_build::check();
        "release" "a release, pushed to a registry on loopback and pulled again" => |_| release();
        "ui" "the web UI in a real browser" => |_| ui::check();
        "operator" "operator crashes during a create, and its load with 20 clusters, against a real API server" => |_| operator_scenario();
        "e2e" "end-to-end tests on a real Kubernetes cluster" => e2e;
    }
}

/// Parses the name of a check, or its alias.
fn check_name(given: &str) -> Result<String> {
    let name = match given {
        "stories" => "e2e",
        "page" => "ui",
        name => name,
    };
    if !checks().iter().any(|check| check.name == name) {
        bail!("unknown check; see --list");
    }
    Ok(name.to_owned())
}

pub async fn main(selection: &Selection) -> Result<ExitCode> {
    let all = checks();
    if selection.list {
        all.iter()
            .for_each(|check| println!("{:<13} {}", check.name, check.what));
        return Ok(ExitCode::SUCCESS);
    }
    let chosen = all.iter().filter(|check| {
        let is_redundant = check.name == "cgroup-v2" && cgroup_v2::is_native();
        (selection.checks.is_empty() && !is_redundant)
            || selection.checks.iter().any(|name| name == check.name)
    });
    let coverage = match (selection.all, &selection.seed) {
        (true, _) => Coverage::All,
        (false, Some(seed)) => Coverage::Sample(seed.clone()),
        (false, None) => Coverage::Sample(format!("{:08x}", fastrand::u32(..))),
    };
    let policy = match selection.all {
        true => Policy::DenyExcept(&selection.excuse),
        false => Policy::Allow,
    };
    let (mut lines, mut verdicts) = (Vec::new(), Vec::new());
    for check in chosen {
        eprintln!("== {}: {}", check.name, check.what);
        let start = Instant::now();
        let result = match selection.skips(check.name) {
            Some(reason) => Err(reason.into()),
            None => (check.run)(coverage.clone()).await,
        };
        let seconds = start.elapsed().as_secs_f64();
        let outcome = Outcome::of(check.name, &result, skips::take(), policy);
        match result {
            Err(reason) if reason.is::<Skipped>() => eprintln!("{} skipped: {reason}", check.name),
            Err(error) => eprintln!("{} failed: {error:#}", check.name),
            Ok(()) => {}
        }
        if outcome.verdict == Verdict::Failed {
            if selection.all {
                for Skip { name, .. } in &outcome.unexcused {
                    eprintln!("--all allows this skip only with --excuse '{name}'");
                }
            }
            eprintln!("To rerun it: cargo verify {} {coverage}", check.name);
        }
        lines.push(format!("{:<13} {seconds:>7.1} s  {outcome}", check.name));
        verdicts.push(outcome.verdict);
    }
    lines.iter().for_each(|line| println!("{line}"));
    let count = |wanted| verdicts.iter().filter(|one| **one == wanted).count();
    println!(
        "{} passed, {} failed, {} skipped, {} partly skipped",
        count(Verdict::Passed),
        count(Verdict::Failed),
        count(Verdict::Skipped),
        count(Verdict::PartlySkipped)
    );
    Ok(match count(Verdict::Failed) {
        0 => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    })
}

async fn fmt() -> Result<()> {
    succeeded(&mut cargo(&["fmt", "--all", "--check"])).await?;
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
async fn only(name: &str) -> Result<()> {
    succeeded(&mut cargo(&["quick-test", "--workspace", "--test", name])).await
}

async fn test(coverage: Coverage) -> Result<()> {
    let test = cargo(&["quick-test", "--workspace", "--no-fail-fast"]);
    randomized(test, coverage).await
}

async fn outbox(coverage: Coverage) -> Result<()> {
    randomized(outbox::tests().await?, coverage).await
}

async fn randomized(mut test: Command, coverage: Coverage) -> Result<()> {
    match coverage {
        Coverage::All => test.env("TASKSTORE_TRIALS", "all"),
        Coverage::Sample(seed) => test.env("TASKSTORE_SEED", seed),
    };
    succeeded(&mut test).await
}

async fn clients(coverage: Coverage) -> Result<()> {
    match coverage {
        Coverage::All => conformance::check(None).await,
        Coverage::Sample(seed) => conformance::check(Some(seed)).await,
    }
}

async fn soak(coverage: Coverage) -> Result<()> {
    match coverage {
        Coverage::All => {
            soak::check(None).await?;
            succeeded(&mut soak::planted_failures()).await
        }
        Coverage::Sample(seed) => soak::check(Some(seed)).await,
    }
}

async fn fuzz() -> Result<()> {
    crate::host::ensure_packages(&[("g++", "c++")]).await?;
    succeeded(&mut cargo(&["fuzzer"])).await
}

async fn azure() -> Result<()> {
    let emulator = tools::azurite().await?;
    let mut test = cargo(&["quick-test", "--workspace", "--test", "members"]);
    test.args(["--", "--ignored", "azure::"])
        .env("TASKSTORE_AZURITE", emulator);
    succeeded(&mut test).await
}

async fn upgrade() -> Result<()> {
    let mut test = cargo(&["quick-test", "--workspace", "--test", "members"]);
    for baseline in baseline::ALL {
        test.env(baseline.variable, baseline.binary().await?);
    }
    succeeded(test.args(["--", "--ignored", "upgrade::", "--skip=memory::"])).await
}

async fn ipv6() -> Result<()> {
    if std::net::TcpListener::bind("[::1]:0").is_err() {
        bail!(Skipped("this machine has no IPv6 loopback address"));
    }
    let mut test = cargo(&["quick-test", "--workspace", "--test", "members"]);
    succeeded(test.args(["--", "--ignored", "ipv6::"])).await
}

async fn overload(coverage: Coverage) -> Result<()> {
    match coverage {
        Coverage::All => memory::check(None).await,
        Coverage::Sample(seed) => memory::check(Some(seed)).await,
    }
}

async fn release() -> Result<()> {
    crate::host::require_root()?;
    dry_run::check().await
}

async fn charts() -> Result<()> {
    manifest::check().await?;
    charts::check().await?;
    // The version that Argo CD embeds.
    crate::host::ensure_packages(&[("lua5.1", "lua5.1")]).await?;
    let mut test = cargo(&["quick-test", "--workspace", "--test", "model"]);
    succeeded(test.args(["--", "--ignored", "gitops::"])).await
}

/// Release images take many minutes to build, so only `--all` checks them.
async fn image_contents(coverage: Coverage) -> Result<()> {
    if external_kubeconfig().is_some() {
        bail!(Skipped(
            "an external cluster runs the images that you pushed"
        ));
    }
    crate::host::prepare().await?;
    let product = match coverage {
        Coverage::All => images::packed(Build::Image).await?,
        Coverage::Sample(_) => images::product().await?,
    };
    for (image, name) in [(&product.node, NODE), (&product.operator, OPERATOR)] {
        let sizes = images::check(image, name).await?;
        if matches!(coverage, Coverage::All) {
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
async fn operator_scenario() -> Result<()> {
    let arguments = ["--clusters", "20", "--case", "create-3"]
        .map(String::from)
        .to_vec();
    operator::main(&operator::Selection { arguments }).await
}

/// Runs the e2e tests, and deletes the cluster afterwards if this run created it.
async fn e2e(coverage: Coverage) -> Result<()> {
    let selection = tests::Selection {
        names: Vec::new(),
        sample: match coverage {
            Coverage::All => None,
            Coverage::Sample(seed) => Some(seed),
        },
        repeat: 1,
        minutes: 1,
        // Tests mostly wait, and those that need exclusive access run alone anyway.
        jobs: 3,
        kubeconfig: external_kubeconfig(),
        keep: false,
        installed: false,
        list: false,
    };
    let cluster = Cluster::open(selection.kubeconfig.as_deref()).await?;
    let report = tests::run(&cluster, &selection).await;
    if cluster.kind == Kind::Local(Startup::Created) {
        local::down(local::Buckets::Delete)
            .await
            .context("delete the cluster after the e2e tests")?;
    }
    let report = report?;
    eprint!("{}", report.measurements.table());
    if !report.failed.is_empty() {
        bail!(
            "{} e2e tests passed, but not these:\n{}",
            report.passed,
            report.failed.join("\n")
        );
    }
    Ok(())
}

fn external_kubeconfig() -> Option<std::path::PathBuf> {
    std::env::var_os("TASKSTORE_KUBECONFIG").map(Into::into)
}
