//! The checks of `cargo verify`, what each needs, and those that are too short for a file of their own.

use crate::build::cargo::{Build, NODE, OPERATOR, cargo, target_dir, workspace};
use crate::build::{baseline, tasks, tools};
use crate::checks::nextest::Suite;
use crate::checks::{
    cgroup_v2, compat, conformance, examples, go, instructions, memory, nextest, operator, outbox,
    packages, platforms, porcupine, python, sim, soak, typescript, ui,
};
use crate::cluster::local::{self, Startup};
use crate::cluster::{Cluster, Kind};
use crate::process::{output, program, succeeded};
use crate::progress::say;
use crate::release::{charts, dry_run, images, manifest, source_build, workflows};
use crate::skips::Skipped;
use crate::tests;
use anyhow::{Context, Result, bail};
use futures::future::BoxFuture;
use std::collections::BTreeSet;
use tokio::process::Command;

/// How much of the long, randomized and e2e tests to run.
#[derive(Clone, Debug)]
pub enum Coverage {
    All,
    /// A sample, which the seed chooses.
    Sample(String),
}

impl Coverage {
    /// The seed of a sample.
    fn seed(self) -> Option<String> {
        match self {
            Self::All => None,
            Self::Sample(seed) => Some(seed),
        }
    }
}

impl std::fmt::Display for Coverage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::All => write!(f, "--all"),
            Self::Sample(seed) => write!(f, "--seed {seed}"),
        }
    }
}

/// What a check shares the machine with. The checks of one lane run in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Tests with real timeouts, which often wait.
    Foreground,
    /// Uses the CPU time that the foreground leaves. Such a check has no timeouts, and skips no parts.
    Background,
    /// After both. Its processes have cgroups of their own, so they would not take precedence over the background.
    Alone,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// `--no-cluster` skips it.
    Root,
    /// It runs only with `--all` or by name.
    Time,
    /// It reads `README.md` or `docs/`, so a change to them voids its result.
    Docs,
}

pub struct Check {
    pub name: &'static str,
    pub what: &'static str,
    pub lane: Lane,
    pub needs: &'static [Needs],
    pub run: fn(Coverage) -> BoxFuture<'static, Result<()>>,
}

macro_rules! checks {
    ($($lane:ident { $($name:literal [$($needs:ident),*] $what:literal => $function:expr;)* })*) => {
        vec![$($(Check {
            name: $name,
            what: $what,
            lane: Lane::$lane,
            needs: &[$(Needs::$needs),*],
            run: |coverage| Box::pin($function(coverage)),
        }),*),*]
    };
}

/// The fastest checks come first, so that a mistake shows in seconds.
pub fn checks() -> Vec<Check> {
    checks! {
        Foreground {
            "fmt" [] "formatting of Rust and Go" => |_| fmt();
            "imports" [Docs] "import rules and file conventions" => |_| only("tidy");
            "generated" [Docs] "generated files are up to date" => |_| only("generated");
            "site" [Docs] "the manual's site: links, anchors, diagrams and search" => |_| ui::site();
            "test" [Docs] "`cargo test`, the slow tests, and those of the harness" => test;
            "python" [Docs] "the Python package: lints, types, tests and docs" => |coverage| python::check(Coverage::seed(coverage));
            "outbox" [Docs] "the outbox relay against PostgreSQL, and the examples in its docs" => outbox;
            "go" [Docs] "the Go client: lints, tests with the race detector, and docs" => |_| go::check();
            "conformance" [] "the four clients against real members and a fault proxy" => |coverage| conformance::check(Coverage::seed(coverage));
            "typescript" [Docs] "the TypeScript package: lints, types, tests and docs" => |_| typescript::check();
            "compat-clients" [] "the last release's clients work with this store or fail clearly; with --all, also the reverse" => |coverage| compat::check_clients(matches!(coverage, Coverage::All) || baseline::is_given());
            "work" [Docs] "`taskstore work` with PHP and Java apps, and behind nginx" => |_| work();
            "packages" [Docs] "a first task from the wheels and npm packages, without Rust, and the test fixtures" => |_| packages::check();
            "azure" [] "backups against the Azure Storage emulator" => |_| azure();
            "upgrade" [Time] "rolling updates under load, from the last release and back" => |_| upgrade();
            "porcupine" [Time] "Porcupine finds the histories of real members under faults linearizable" => |_| porcupine::check();
            "manuals" [Time, Docs] "the examples of the last release's manual work, or the changelog has their upgrade step" => |_| compat::check_manual();
            "ipv6" [] "three members on the IPv6 loopback address" => |_| ipv6();
            "soak" [] "one minute of the soak test; with --all, planted failures too" => soak;
            "charts" [Docs] "Helm charts, alerts, the Argo CD health check and charts/install.yaml" => |_| charts();
            "ui" [Docs] "the web UI in a real browser" => |coverage| ui::check(Coverage::seed(coverage));
            "sign-in" [Docs] "OIDC sign-in through oauth2-proxy in a real browser, and the Monitor permission" => |_| ui::sign_in();
            "keycloak" [Time, Docs] "OIDC sign-in with a real Keycloak" => |_| ui::keycloak();
            "operator" [] "operator crashes during a create, and its load with 20 clusters, against a real API server" => |_| operator_scenario();
        }
        Background {
            "clippy" [Docs] "lints of all code" => |_| clippy();
            "workflow" [] "the GitHub workflows pass their lints and run every check" => |_| workflow();
            "compat" [] "the protobuf wire format and the CRDs are compatible with the last release" => |_| compat::check();
            "sim" [] "deterministic simulation: a sample of seeds; with --all, until every milestone is reached" => |coverage| sim::search(Coverage::seed(coverage));
        }
        Alone {
            "memory" [Root] "overload of members under a real memory limit" => |coverage| memory::check(Coverage::seed(coverage));
            "instructions" [Time] "a request takes at most 3% more instructions than recorded, in a release build" => |_| instructions::check();
            "cgroup-v2" [Root, Time] "the local cluster and memory limits on cgroup v2, in a virtual machine" => |_| cgroup_v2::check();
            "macos" [Time] "the binaries type-check for macOS, and their portable code passes tests on Linux" => |_| platforms::macos();
            "arm64" [Time] "three arm64 members under QEMU, on data that x86-64 wrote" => |_| platforms::arm64();
            "planted" [Time] "the simulator finds each planted bug" => |_| sim::find_planted_bugs();
            "fuzz" [Time] "five minutes of coverage-guided fuzzing for each parser" => |_| fuzz();
            "images" [Root] "both images contain only their binaries and run as non-root; with --all, their size" => image_contents;
            "containerfile" [Root, Time] "both images, compiled in a container as by `docker build`" => |_| source_build::check();
            "release" [Root, Time, Docs] "a release, pushed to a registry on loopback and pulled again; its binaries on another distribution" => |_| release();
            "e2e" [Root, Docs] "end-to-end tests on a real Kubernetes cluster" => |coverage| e2e(&[], Coverage::seed(coverage), 3);
            "monitoring" [Root, Time] "a real Prometheus evaluates the dashboards, and alerts on real faults" => |_| e2e(&["monitoring"], None, 1);
            "ecosystem" [Root, Time, Docs] "the manual with real Argo CD, Flux, Velero, KEDA, metrics-server, cert-manager, kube-router and Prometheus CRDs" => |_| ecosystem();
        }
    }
}

async fn workflow() -> Result<()> {
    let (mut all, mut default) = (BTreeSet::new(), BTreeSet::new());
    for check in checks() {
        all.insert(check.name);
        default.extend((!check.needs.contains(&Needs::Time)).then_some(check.name));
    }
    workflows::check(&[("verify-all.yml", all), ("pull-request.yml", default)]).await
}

async fn fmt() -> Result<()> {
    succeeded(&mut cargo(&["fmt", "--all", "--check"])).await?;
    let mut gofmt = program("gofmt", ["-l", "e2e"]);
    let unformatted = output(gofmt.current_dir(workspace())).await?;
    if !unformatted.trim().is_empty() {
        bail!("gofmt would change:\n{unformatted}");
    }
    Ok(())
}

async fn clippy() -> Result<()> {
    let mut clippy = cargo(&["clippy", "--workspace", "--all-targets", "--all-features"]);
    // In the shared directory, it would hold the lock that other checks wait for.
    clippy
        .arg("--target-dir")
        .arg(target_dir().await?.join("clippy"));
    succeeded(clippy.args(["--", "-D", "warnings"])).await
}

/// Runs the integration test of this name in every crate that has one.
async fn only(name: &str) -> Result<()> {
    succeeded(&mut nextest::tests(&["--test", name]).await?).await
}

async fn test(coverage: Coverage) -> Result<()> {
    crate::host::ensure_packages(&[("curl", "curl"), ("jq", "jq")]).await?;
    let fast = randomized(nextest::tests(&[]).await?, coverage.clone()).await;
    let slow = nextest::slow(coverage.clone().seed().as_deref()).await?;
    let slow = randomized(slow, coverage).await;
    let mut docs = cargo(&["test", "--workspace", "--doc", "--no-fail-fast"]);
    fast.and(slow).and(succeeded(&mut docs).await)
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

async fn soak(coverage: Coverage) -> Result<()> {
    match coverage {
        Coverage::All => {
            soak::check(None).await?;
            soak::planted_failures().await
        }
        Coverage::Sample(seed) => soak::check(Some(seed)).await,
    }
}

async fn fuzz() -> Result<()> {
    crate::host::ensure_packages(&[("g++", "c++")]).await?;
    succeeded(&mut tasks::fuzz()).await
}

async fn work() -> Result<()> {
    examples::check_manifest("docs/work.md", "shop.yaml")?;
    let packages = [
        ("php-cli", "php"),
        ("php-fpm", "/usr/share/doc/php-fpm"),
        ("nginx", "/usr/sbin/nginx"),
        ("default-jdk-headless", "javac"),
    ];
    crate::host::ensure_packages(&packages).await?;
    succeeded(&mut nextest::ignored(Suite::Work).await?).await
}

async fn azure() -> Result<()> {
    let emulator = tools::azurite().await?;
    let mut test = nextest::ignored(Suite::Azure).await?;
    succeeded(test.env("TASKSTORE_AZURITE", emulator)).await
}

async fn upgrade() -> Result<()> {
    let mut test = nextest::ignored(Suite::Upgrade).await?;
    succeeded(test.env(baseline::VARIABLE, baseline::binary().await?)).await
}

async fn ipv6() -> Result<()> {
    if std::net::TcpListener::bind("[::1]:0").is_err() {
        bail!(Skipped("this machine has no IPv6 loopback address"));
    }
    succeeded(&mut nextest::ignored(Suite::Ipv6).await?).await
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
    succeeded(&mut nextest::ignored(Suite::Charts).await?).await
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

/// Runs one operator scenario. `cargo xtask operator` runs all.
async fn operator_scenario() -> Result<()> {
    let arguments = ["--clusters", "20", "--case", "create-3"]
        .map(String::from)
        .to_vec();
    operator::main(&operator::Selection {
        arguments,
        optimized: false,
    })
    .await
}

async fn ecosystem() -> Result<()> {
    // Compiling beside the tests would starve them.
    for project in crate::build::ecosystem::ALL {
        project.built().await?;
    }
    e2e(&["ecosystem-"], None, 5).await
}

/// Runs e2e tests, and deletes the cluster afterwards if this run created it. Tests mostly wait, and those that need
/// exclusive access run alone, so `jobs` can exceed the number of cores.
async fn e2e(names: &[&str], sample: Option<String>, jobs: usize) -> Result<()> {
    let selection = tests::Selection {
        names: names.iter().map(ToString::to_string).collect(),
        sample,
        repeat: 1,
        minutes: 1,
        jobs,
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
