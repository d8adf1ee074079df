//! `cargo demo`: runs a real workload through a cluster while killing the leader and the operator.
//!
//! ```text
//! apt-cache dumpavail ─▶ producers ─▶ TaskStoreCluster demo ─▶ workers ─▶ results ─▶ totals
//!                                       ▲ leader killed at 1/3, operator at 2/3       ║
//!                     one direct pass ═══════════════════════════════════════════ must equal
//! ```

pub mod growth;
mod index;
mod report;
mod work;

use crate::build::cargo::{self, NODE, OPERATOR, RELAY, workspace};
use crate::cluster::store::{self, KUBECTL_TIMEOUT, READY_TIMEOUT, Store};
use crate::cluster::{Cluster, Kind, install, local};
use crate::process;
use crate::progress::{say, spent, step, time_summary};
use anyhow::{Result, bail};
use clap::Args;
use load::ledger::Ledger;
use load::work::Work;
use report::Kills;
pub use report::Report;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};
use work::Packages;

pub const NAMESPACE: &str = "demo";
const NAME: &str = "demo";
const REPLICAS: i32 = 3;
const PRODUCERS: usize = 3;
const WORKERS: usize = 4;
const SHOW_EVERY: Duration = Duration::from_secs(2);
/// If no task completes for this long, the rest are reported lost. No failover takes that long.
const STALL_TIMEOUT: Duration = Duration::from_secs(90);

#[derive(Args, Debug)]
pub struct Settings {
    /// Use this cluster instead of the local one
    #[arg(long, env = "TASKSTORE_KUBECONFIG")]
    kubeconfig: Option<PathBuf>,
    /// Maximum number of packages to process
    #[arg(long)]
    tasks: Option<usize>,
    /// Use the installed operator and build nothing
    #[arg(long)]
    installed: bool,
    /// Instead, build up a backlog and show the store growing
    #[arg(long, conflicts_with = "tasks")]
    autoscaling: bool,
    /// Instead, show KEDA scaling an app in sidecar mode with its backlog. Compiles KEDA once, which needs Go
    #[arg(long, conflicts_with_all = ["tasks", "autoscaling", "kubeconfig"])]
    pub app_pods: bool,
}

/// Returns a cluster with the operator and an empty `NAMESPACE`.
pub async fn prepare(settings: &Settings) -> Result<Cluster> {
    spent("Compile the harness", process::age()?);
    let is_built_here = settings.kubeconfig.is_none() && !settings.installed;
    // Build Go and Rust concurrently, because each leaves a core idle at times.
    let (cluster, ()) = tokio::try_join!(Cluster::open(settings.kubeconfig.as_deref()), async {
        match is_built_here {
            true => cargo::compile_static(cargo::Build::Dev, &[NODE, RELAY, OPERATOR])
                .await
                .map(drop),
            false => Ok(()),
        }
    })?;
    if !settings.installed {
        install::from_checkout(&cluster).await?;
    }
    step("Clean up the previous demo", remove(&cluster)).await?;
    cluster.kubectl(&["create", "namespace", NAMESPACE]).await?;
    Ok(cluster)
}

pub async fn main(settings: &Settings) -> Result<ExitCode> {
    let cluster = prepare(settings).await?;
    if settings.autoscaling {
        return show_growth(&cluster).await.map(|()| ExitCode::SUCCESS);
    }
    let report = run_demo(&cluster, NAMESPACE, settings.tasks).await?;
    print!("{}", report.table());
    print_next_steps(&cluster);
    println!(
        "Time spent ({:.1} minutes):\n{}",
        process::age()?.as_secs_f64() / 60.0,
        time_summary()
    );
    println!("{}", report.last_line());
    Ok(if report.is_good() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

async fn show_growth(cluster: &Cluster) -> Result<()> {
    let store = Store::open(cluster, NAMESPACE, NAME).await?;
    step(
        "Apply the example and wait for Ready",
        apply(&store, "autoscaling"),
    )
    .await?;
    let tasks = growth::produce(&store, 1, &[growth::MEMORY]).await?;
    let restarts: i32 = store.pods().await?.iter().map(store::restarts).sum();
    print_next_steps(cluster);
    println!(
        "tasks={tasks} rejected=0 restarts={restarts}: {}",
        growth::scaling(&store.get().await?)
    );
    Ok(())
}

/// Runs the demo in an existing, empty namespace.
pub async fn run_demo(cluster: &Cluster, namespace: &str, tasks: Option<usize>) -> Result<Report> {
    let mut stanzas = step("Read the Debian package index", index::stanzas()).await?;
    stanzas.truncate(tasks.unwrap_or(usize::MAX));
    let store = Store::open(cluster, namespace, NAME).await?;
    let applied = Instant::now();
    step(
        "Apply the example and wait for Ready",
        apply(&store, "cluster"),
    )
    .await?;
    let ready_seconds = applied.elapsed().as_secs_f64();

    let expected = expected_totals(&stanzas);
    let tasks = stanzas.len();
    let began = Instant::now();
    let (ledger, kills) = run(&store, stanzas).await?;
    let seconds = began.elapsed().as_secs_f64();
    let queue = work::queue(store.client().await?);
    let results = step("Read all results back", work::results(&queue)).await?;
    let healed = store.healed(REPLICAS, READY_TIMEOUT);
    let healed = step("Wait until all members are Ready again", healed).await?;
    Ok(Report {
        tasks,
        ledger,
        results,
        expected,
        kills,
        seconds,
        ready_seconds,
        members: healed.status.unwrap_or_default().members,
    })
}

fn expected_totals(stanzas: &[String]) -> index::Totals {
    let mut totals = index::Totals::default();
    for (offset, stanza) in stanzas.iter().enumerate() {
        totals.add(offset + 1, &index::read(stanza));
    }
    totals
}

async fn remove(cluster: &Cluster) -> Result<()> {
    let namespace = [
        "delete",
        "namespace",
        NAMESPACE,
        "--ignore-not-found",
        KUBECTL_TIMEOUT,
    ];
    cluster.kubectl(&namespace).await.map(drop)
}

async fn apply(store: &Store, example: &str) -> Result<()> {
    let cluster = &store.cluster;
    let example = workspace().join(format!("crds/examples/{example}.yaml"));
    let example = example.to_string_lossy();
    let apply = ["--namespace", &store.namespace, "apply", "-f", &example];
    cluster.kubectl(&apply).await?;
    store.ready(REPLICAS, READY_TIMEOUT).await.map(drop)
}

/// Runs producers, workers and kills until every task is settled or progress stalls.
async fn run(store: &Store, stanzas: Vec<String>) -> Result<(Arc<Ledger>, Kills)> {
    let all = stanzas.len();
    let mut queues = Vec::new();
    for _ in 0..PRODUCERS + WORKERS {
        queues.push(work::queue(store.client().await?));
    }
    let workers = queues.split_off(PRODUCERS);
    let mut work = Work::start(
        Arc::new(Packages::new(stanzas)),
        work::PACE,
        queues,
        workers,
    );
    let ledger = work.ledger.clone();
    let mut killer = tokio::spawn(kill(store.clone(), ledger.clone(), all));
    let mut show = tokio::time::interval(SHOW_EVERY);
    let (began, mut moved) = (Instant::now(), (Instant::now(), 0));
    loop {
        tokio::select! {
            end = work.done() => {
                end?;
                break;
            }
            _ = show.tick() => {
                let now = *ledger.progress.borrow();
                if now.completed != moved.1 {
                    moved = (Instant::now(), now.completed);
                }
                say(&format!(
                    "{:>6.1} s  {:>6} created  {:>6} settled of {all}",
                    began.elapsed().as_secs_f64(), now.created, now.completed,
                ));
                if moved.0.elapsed() > STALL_TIMEOUT {
                    say(&format!("nothing was settled for {} s", STALL_TIMEOUT.as_secs()));
                    killer.abort();
                    bail!("tasks={all} settled={}: the rest is lost", now.completed);
                }
            }
        }
    }
    match tokio::time::timeout(READY_TIMEOUT, &mut killer).await {
        Ok(kills) => Ok((ledger, kills??)),
        Err(_) => bail!("timed out waiting for the failovers"),
    }
}

/// Kills the leader's pod after a third of the work, and the active operator's pod after two thirds.
async fn kill(store: Store, ledger: Arc<Ledger>, all: usize) -> Result<Kills> {
    let mut progress = ledger.progress.subscribe();
    progress.wait_for(|now| now.completed >= all / 3).await?;
    let mut kills = Kills {
        leader_before: store.leader().await?,
        ..Kills::default()
    };
    ledger.take_gap();
    say(&format!("kill the leader's pod {}", kills.leader_before));
    store.kill(&kills.leader_before).await?;
    progress
        .wait_for(|now| now.completed >= all * 2 / 3)
        .await?;
    kills.leader_gap = ledger.take_gap();
    kills.leader_after = store.leader().await?;
    let before = store::kill_operator(&store.cluster, &store.kube).await?;
    kills.operator_before = before.pod().to_owned();
    say(&format!(
        "killed the operator's pod {}",
        kills.operator_before
    ));
    progress.wait_for(|now| now.completed >= all).await?;
    kills.operator_gap = ledger.take_gap();
    let after = store::active_operator(&store.kube, Some(&before)).await?;
    kills.operator_after = after.pod().to_owned();
    Ok(kills)
}

pub fn print_next_steps(cluster: &Cluster) {
    let local = cluster.kind != Kind::External;
    let path = format!("\n  export PATH={}/bin:$PATH", local::layout::STATE);
    let down = "\nTo remove the whole local cluster:\n  cargo cluster down";
    println!(
        "
The cluster stays up. To explore it:
  export KUBECONFIG={}{}
  kubectl --namespace {NAMESPACE} get taskstoreclusters,pods,persistentvolumeclaims -o wide
  kubectl --namespace {NAMESPACE} describe taskstorecluster
  kubectl --namespace {} logs deployment/{}
To remove the demo:
  kubectl delete namespace {NAMESPACE}{}
",
        cluster.kubeconfig.display(),
        if local { path.as_str() } else { "" },
        install::NAMESPACE,
        install::DEPLOYMENT,
        if local { down } else { "" },
    );
}
