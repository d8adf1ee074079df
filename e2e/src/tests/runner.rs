//! Runs e2e tests sequentially or concurrently, each in its own namespace.

use super::{Measurements, Needs, Selected, Subject, TestCase, TestContext, all, sample};
use crate::build::cargo::{self, NEXT_NODE, NODE, PLUGIN};
use crate::build::tools;
use crate::cluster::install;
use crate::cluster::store::KUBECTL_TIMEOUT;
use crate::cluster::{Cluster, Kind};
use crate::progress::say;
use crate::release::images::FAULTY_NODE;
use crate::skips::{self, Skipped};
use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use futures::{FutureExt, StreamExt};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const TEST_TIMEOUT: Duration = Duration::from_mins(15);
/// A full run stops after this many failures, because the rest would probably fail too.
const FAILED_MAX: usize = 3;
/// A sample starts no more tests after this long. The whole suite can take longer on two cores.
const SAMPLE_TIMEOUT: Duration = Duration::from_mins(65);

/// Which tests to run, and where.
#[derive(Args, Debug, Clone)]
pub struct Selection {
    /// Test names or substrings of them [default: all]
    pub names: Vec<String>,
    /// Run what `cargo verify` runs: the core tests and a rotating sample of the others. The seed chooses among
    /// tests that never ran on this machine
    #[arg(long, value_name = "SEED", conflicts_with = "names")]
    pub sample: Option<String>,
    /// Number of times to run each test
    #[arg(long, default_value_t = 1)]
    pub repeat: u32,
    /// How long `idle-api-load` observes the operator
    #[arg(long, default_value_t = 1)]
    pub minutes: u64,
    /// Number of tests to run concurrently
    #[arg(long, default_value_t = 1)]
    pub jobs: usize,
    /// Use this cluster instead of the local one. Tests that need the local cluster are skipped
    #[arg(long, env = "TASKSTORE_KUBECONFIG")]
    pub kubeconfig: Option<PathBuf>,
    /// Keep the namespaces of failed tests
    #[arg(long)]
    pub keep: bool,
    /// Use the installed operator and build nothing
    #[arg(long)]
    pub installed: bool,
    /// List the tests and exit
    #[arg(long)]
    pub list: bool,
}

#[derive(Default, Debug)]
pub struct Report {
    pub passed: usize,
    /// The failed tests, each with its reason.
    pub failed: Vec<String>,
    pub measurements: Arc<Measurements>,
}

pub async fn main(selection: &Selection) -> Result<ExitCode> {
    if selection.list {
        all().iter().for_each(|entry| println!("{}", entry.name));
        return Ok(ExitCode::SUCCESS);
    }
    let cluster = Cluster::open(selection.kubeconfig.as_deref()).await?;
    let report = run(&cluster, selection).await?;
    print!("{}", report.measurements.table());
    let (failed, skipped) = (report.failed.len(), skips::take().len());
    println!(
        "{} passed, {failed} failed, {skipped} skipped",
        report.passed
    );
    Ok(if report.failed.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Runs the selected tests. A failed test is in the report; an error means that the runner itself failed.
pub async fn run(cluster: &Cluster, selection: &Selection) -> Result<Report> {
    let selected = selected(cluster, selection)?;
    if selected
        .iter()
        .any(|entry| entry.subject != Subject::Harness)
    {
        // Build first, so that it does not count against any test's timeout.
        cargo::compile(&[NODE, PLUGIN]).await?;
        cargo::compile_static(cargo::Build::Dev, &[NEXT_NODE, FAULTY_NODE]).await?;
        if !selection.installed {
            install::with_helm(cluster).await?;
        }
    }
    if selected.iter().any(|entry| entry.needs.may_use_bucket()) {
        tools::versitygw().await?;
    }
    let mut report = Report::default();
    let start = Instant::now();
    let is_full_run = selection.names.is_empty() && selection.repeat == 1;
    let run = Run {
        cluster,
        selection,
        measurements: report.measurements.clone(),
        deleting: Mutex::default(),
        needs_repair: AtomicBool::new(false),
    };
    let mut left = selected.len() * selection.repeat as usize;
    let (alone, shared): (Vec<TestCase>, Vec<TestCase>) = selected
        .into_iter()
        .partition(|entry| entry.needs.is_exclusive());
    for (entries, jobs) in [(shared, selection.jobs.max(1)), (alone, 1)] {
        let mut work = Vec::new();
        for entry in (0..selection.repeat).flat_map(|_| entries.iter().copied()) {
            work.push(run.run_one(entry).boxed());
        }
        let mut ends = futures::stream::iter(work).buffer_unordered(jobs);
        while let Some((name, end)) = ends.next().await {
            left -= 1;
            match end {
                Ok(()) => report.passed += 1,
                Err(reason) if reason.is::<Skipped>() => skips::record(name, &reason.to_string()),
                Err(error) => {
                    eprintln!("test {name} failed: {error:#}\nTo rerun it: cargo e2e {name}");
                    report.failed.push(format!("{name}: {error:#}"));
                }
            }
            let is_late = selection.sample.is_some() && start.elapsed() > SAMPLE_TIMEOUT;
            let enough = report.failed.len() >= FAILED_MAX || is_late;
            if is_full_run && enough && left > 0 {
                report
                    .failed
                    .push(format!("{left} more, which were not run"));
                return Ok(report);
            }
        }
    }
    if let Err(error) = run.await_cleanup().await {
        report.failed.push(format!("{error:#}"));
    }
    Ok(report)
}

/// Returns the selected tests that this cluster allows.
fn selected(cluster: &Cluster, selection: &Selection) -> Result<Vec<TestCase>> {
    let asked = match selection.names.is_empty() {
        true => Selected::WithAll,
        false => Selected::ByName,
    };
    let mut entries = all();
    entries.retain(|entry| match asked {
        Selected::WithAll => entry.subject != Subject::Ecosystem,
        Selected::ByName => is_named(selection, entry.name),
    });
    if entries.is_empty() {
        let names = selection.names.join(" or ");
        bail!("no test matches {names}; see --list");
    }
    entries.retain(|entry| usable(*entry, cluster, asked));
    if let Some(seed) = &selection.sample {
        entries.retain(|entry| entry.needs != Needs::Endurance);
        let candidates: Vec<_> = entries.iter().map(TestCase::candidate).collect();
        let names = sample::choose(&candidates, &sample::history()?, seed);
        entries.retain(|entry| names.contains(&entry.name));
    }
    Ok(entries)
}

/// An exact name selects only that test, even if other names contain it.
fn is_named(selection: &Selection, name: &str) -> bool {
    let is_exact = |part: &String| all().iter().any(|entry| entry.name == part);
    let mut parts = selection.names.iter();
    parts.any(|part| name == part || !is_exact(part) && name.contains(part.as_str()))
}

fn usable(entry: TestCase, cluster: &Cluster, asked: Selected) -> bool {
    let usable = entry.needs.met_by(cluster.kind, asked);
    if !usable {
        let reason = match cluster.kind {
            Kind::External => "it needs the local cluster",
            Kind::Local(_) => "it would destroy a cluster that this run did not create",
        };
        skips::record(entry.name, reason);
    }
    usable
}

/// What the tests of one run share.
struct Run<'a> {
    cluster: &'a Cluster,
    selection: &'a Selection,
    measurements: Arc<Measurements>,
    /// Namespaces of earlier tests, which are deleted while the next test begins.
    deleting: Mutex<Vec<String>>,
    /// Whether an earlier test may have left a node off, or the whole cluster down.
    needs_repair: AtomicBool,
}

impl Run<'_> {
    async fn run_one(&self, entry: TestCase) -> (&'static str, Result<()>) {
        let start = Instant::now();
        let recorded = sample::record_run(entry.name);
        let outcome = recorded.and(self.run_in_namespace(entry).await);
        if outcome.is_err() || entry.needs == Needs::WholeMachine {
            self.needs_repair.store(true, Ordering::Relaxed);
        }
        let verdict = match &outcome {
            Ok(()) => "ok",
            Err(reason) if reason.is::<Skipped>() => "skipped",
            Err(_) => "FAILED",
        };
        say(&format!(
            "test {:<46} {:>6.1} s  {verdict}",
            entry.name,
            start.elapsed().as_secs_f64()
        ));
        (entry.name, outcome)
    }

    async fn run_in_namespace(&self, entry: TestCase) -> Result<()> {
        let cluster = self.cluster;
        if cluster.kind != Kind::External && self.needs_repair.swap(false, Ordering::Relaxed) {
            crate::cluster::local::up().await?;
        }
        if entry.needs.is_quiet() {
            self.await_cleanup().await?;
        }
        let namespace = format!("e2e-{:08x}", fastrand::u32(..));
        let manifest = format!(
            "{{apiVersion: v1, kind: Namespace, metadata: {{name: {namespace}, labels: \
             {{pod-security.kubernetes.io/enforce: restricted}}}}}}"
        );
        cluster
            .kubectl_feed(&["create", "-f", "-"], &manifest)
            .await?;
        let test = TestContext {
            cluster: cluster.clone(),
            namespace: namespace.clone(),
            measurements: self.measurements.clone(),
            idle_time: Duration::from_mins(self.selection.minutes),
        };
        let is_long = entry.needs == Needs::Endurance || entry.subject == Subject::Ecosystem;
        let limit = TEST_TIMEOUT * (1 + u32::from(is_long)) + test.idle_time;
        let outcome = match tokio::time::timeout(limit, (entry.run)(test)).await {
            Ok(outcome) => outcome,
            Err(_) => Err(anyhow::anyhow!("timed out after {} s", limit.as_secs())),
        };
        let outcome = outcome.and(check_no_divergence(cluster, &namespace).await);
        let has_failed = outcome.as_ref().is_err_and(|it| !it.is::<Skipped>());
        if has_failed {
            print_diagnostics(cluster, &namespace).await;
        }
        let kept = self.selection.keep && has_failed;
        if !kept && entry.needs != Needs::WholeMachine {
            return outcome.and(self.remove(namespace).await);
        }
        outcome
    }

    /// Deletes a test's namespace if it still exists. Its pods serve nobody any more, so they get a grace period of one
    /// second.
    async fn remove(&self, namespace: String) -> Result<()> {
        let cluster = self.cluster;
        let there = ["--ignore-not-found", "--wait=false"];
        let delete = [&["delete", "namespace", &namespace][..], &there].concat();
        cluster.kubectl(&delete).await?;
        let pods = ["--namespace", &namespace, "delete", "pods", "--all"];
        let now = [&pods[..], &["--grace-period=1", "--wait=false"]].concat();
        cluster.kubectl(&now).await?;
        self.deleting.lock().expect("nobody panics").push(namespace);
        Ok(())
    }

    /// Waits until those namespaces are gone. An object that blocks deletion fails the run.
    async fn await_cleanup(&self) -> Result<()> {
        let deleting = self.deleting.lock().expect("nobody panics").clone();
        if deleting.is_empty() {
            return Ok(());
        }
        let mut delete = vec!["delete", "namespace", "--ignore-not-found", KUBECTL_TIMEOUT];
        delete.extend(deleting.iter().map(String::as_str));
        let gone = self.cluster.kubectl(&delete).await;
        gone.context("remove the tests' namespaces")?;
        self.deleting.lock().expect("nobody panics").clear();
        Ok(())
    }
}

/// Fails if a store that the test leaves behind has diverged. Some tests leave no API server or no CRDs to ask.
async fn check_no_divergence(cluster: &Cluster, namespace: &str) -> Result<()> {
    let get = [
        "get",
        "taskstoreclusters",
        "--namespace",
        namespace,
        "--request-timeout=10s",
    ];
    let found = [&get[..], &["-o=jsonpath={.items[*].status.divergence}"]].concat();
    let found = cluster.kubectl(&found).await.unwrap_or_default();
    ensure!(found.trim().is_empty(), "members have diverged: {found}");
    Ok(())
}

/// Prints diagnostics after a failed test, on a best-effort basis.
async fn print_diagnostics(cluster: &Cluster, namespace: &str) {
    for what in [
        &[
            "get",
            "pods,persistentvolumeclaims,poddisruptionbudgets,taskstoreclusters",
            "-o",
            "wide",
            "--ignore-not-found",
        ][..],
        &["get", "pods", "-o", "wide"],
        &["get", "events", "--sort-by=.lastTimestamp"],
        &[
            "logs",
            "--selector=app.kubernetes.io/name",
            "--all-containers",
            "--prefix",
            "--tail=40",
        ],
    ] {
        let mut arguments = vec!["--namespace", namespace, "--request-timeout=10s"];
        arguments.extend(what);
        if let Ok(text) = cluster.kubectl(&arguments).await {
            eprintln!("--- kubectl {}\n{text}", what.join(" "));
        }
    }
}
