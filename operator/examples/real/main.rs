//! Runs the operator as a process against a real API server and etcd, without kubelets. Tests that it
//! recovers from a crash at every effect, and measures what many clusters cost it. `cargo xtask operator` builds
//! what this needs.
//!
//! ```text
//!  taskstore-operator ──proxy: count writes, kill───▶ API server ◀── controllers (real)
//!          │                                             ▲
//!          └──admin calls, mutual TLS──▶ members ◀── site: nodes and Raft of the model world
//! ```
//!
//! The model in `tests/model/world` takes the place of kubelets and members, and its invariants check what the real
//! process does. Every case must end on the real API server as it ends in the model.

mod benchmark;
mod bucket;
mod control_plane;
mod crashes;
mod effects;
mod fleet;
mod members;
mod objects;
mod probes;
mod process;
mod proxy;
mod site;
mod stage;
#[path = "../../tests/model/world/mod.rs"]
#[allow(dead_code, reason = "the model tests use the rest")]
mod world;

use std::path::PathBuf;

use anyhow::{Result, anyhow};
use clap::{Parser, ValueEnum};
use control_plane::ControlPlane;
use crashes::Crashes;
use process::Binary;
use stage::Stage;
use tokio::signal::unix::{SignalKind, signal};

#[derive(Parser)]
struct Arguments {
    /// The parts to run. Default: all.
    parts: Vec<Part>,
    /// Directory that holds the Kubernetes binaries.
    #[arg(long)]
    kubernetes: PathBuf,
    /// Path of the operator binary.
    #[arg(long)]
    operator: PathBuf,
    /// Number of clusters for the measurements.
    #[arg(long, default_value_t = 50)]
    clusters: usize,
    /// Name of the only case to run with crashes, like `create-3`. Default: all.
    #[arg(long, alias = "story")]
    case: Option<String>,
    /// Number of crash runs at the same time.
    #[arg(long, default_value_t = 8)]
    jobs: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    Crashes,
    #[value(alias = "figures")]
    Measurements,
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments = Arguments::parse();
    taskstore_wire::tls::install_crypto_provider();
    let mut terminate = signal(SignalKind::terminate())?;
    let plane = ControlPlane::start(&arguments.kubernetes).await?;
    let outcome = tokio::select! {
        outcome = run(&plane, &arguments) => outcome,
        _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
        _ = terminate.recv() => Err(anyhow!("received SIGTERM")),
    };
    plane.stop().await;
    outcome
}

async fn run(plane: &ControlPlane, arguments: &Arguments) -> Result<()> {
    let wants = |part| arguments.parts.is_empty() || arguments.parts.contains(&part);
    let stage = Stage::open(plane.client.clone()).await?;
    let binary = Binary {
        file: arguments.operator.clone(),
        dir: plane.dir().to_owned(),
    };
    if wants(Part::Measurements) {
        benchmark::measure(plane, &stage, &binary, arguments.clusters).await?;
    }
    if wants(Part::Crashes) {
        let crashes = Crashes {
            stage,
            binary,
            jobs: arguments.jobs,
        };
        crashes.run(arguments.case.as_deref()).await?;
    }
    Ok(())
}
