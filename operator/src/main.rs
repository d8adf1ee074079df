//! The `taskstore-operator` binary: flags, signals, startup and shutdown.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Context as _;
use clap::{Args, Parser};
use jiff::SignedDuration;
use kube::{Client, Config};
use operator::clients::api_server;
use operator::context::Context;
use operator::leadership::{self, Role, Settings};
use operator::world::{CertLifetimes, ClusterDomain};
use operator::{controller, server};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tracing::info;
use tracing_subscriber::EnvFilter;

/// A full queue applies backpressure to the status streams; nothing is dropped.
const TRIGGER_QUEUE: usize = 1_024;

/// The operator allocates many small, short-lived objects.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Parser)]
#[command(
    name = "taskstore-operator",
    version,
    about = "Kubernetes operator for TaskStore clusters, backups and restores"
)]
enum Command {
    /// Run the controllers until SIGTERM.
    Run(Run),
}

#[derive(Args)]
struct Run {
    /// Comma-separated namespaces to watch. Default: all.
    #[arg(long, env = "WATCH_NAMESPACES", value_delimiter = ',')]
    watch_namespaces: Vec<String>,
    /// Listen address for /metrics and the liveness (/live) and readiness (/ready) probes.
    #[arg(long, env = "METRICS_ADDRESS", default_value = "[::]:8080")]
    metrics_address: SocketAddr,
    /// Member image for clusters that do not set spec.image.
    #[arg(long, env = "DEFAULT_IMAGE")]
    default_image: String,
    /// DNS domain of the Kubernetes cluster, for the names in certificates. Default: the one in the pod's DNS search
    /// path, or else cluster.local.
    #[arg(long, env = "CLUSTER_DOMAIN")]
    cluster_domain: Option<ClusterDomain>,
    /// Name of the Lease for leader election.
    #[arg(long, env = "LEASE_NAME", default_value = "taskstore-operator")]
    lease_name: String,
    /// Namespace of the Lease for leader election.
    #[arg(long, env = "POD_NAMESPACE", default_value = "default")]
    pod_namespace: String,
    /// Identity of this operator in the Lease and in Events.
    #[arg(long, env = "POD_NAME", default_value = "taskstore-operator")]
    pod_name: String,
    /// Lifetime of the member, client port and operator certificates: 5m to 17520h.
    #[arg(long, env = "CERTIFICATE_LIFE", default_value = "8760h", value_parser = duration)]
    certificate_life: SignedDuration,
    /// How long before expiry a certificate is renewed: at least 2m. Default: a third of its lifetime.
    #[arg(long, env = "CERTIFICATE_RENEW_BEFORE", value_parser = duration)]
    certificate_renew_before: Option<SignedDuration>,
    /// Time that clients get to load the CA bundle during a CA rotation, before the new CA signs and again before the
    /// old CA is removed: 2m to 720h.
    #[arg(long, env = "AUTHORITY_OVERLAP", default_value = "10m", value_parser = duration)]
    authority_overlap: SignedDuration,
    /// Write logs as JSON, one object per line.
    #[arg(long, env = "LOG_JSON")]
    log_json: bool,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let Command::Run(run) = Command::parse();
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("info"));
    let logs = tracing_subscriber::fmt()
        // Reporting a failed write panics if stderr is closed or full.
        .log_internal_errors(false)
        .with_env_filter(filter);
    if run.log_json {
        logs.json().init();
    } else {
        logs.with_ansi(false).init();
    }
    start(run).await
}

fn duration(text: &str) -> anyhow::Result<SignedDuration> {
    let seconds = crds::duration::seconds(text).and_then(|seconds| i64::try_from(seconds).ok());
    let seconds = seconds.context("must be a duration such as 90s or 1h30m")?;
    Ok(SignedDuration::from_secs(seconds))
}

async fn start(run: Run) -> anyhow::Result<()> {
    let lifetimes = CertLifetimes {
        leaf: run.certificate_life,
        renew_before: run
            .certificate_renew_before
            .unwrap_or_else(|| CertLifetimes::default_renew_before(run.certificate_life)),
        overlap: run.authority_overlap,
    };
    lifetimes.check()?;
    taskstore_wire::tls::install_crypto_provider();
    let stop = CancellationToken::new();
    stop_on_signal(stop.clone())?;

    let config = Config::infer()
        .await
        .context("no kubeconfig or in-cluster configuration found")?;
    let mut config = api_server::with_timeouts(api_server::without_unused_roots(config));
    // Hidden retries would delay lease renewals and reconciles.
    config.default_retry = false;
    let client = Client::try_from(config)?;
    let listener = server::bind(run.metrics_address)
        .await
        .with_context(|| format!("listen on metrics address {}", run.metrics_address))?;

    let cluster_domain = run.cluster_domain.or_else(|| {
        let resolv_conf = std::fs::read_to_string("/etc/resolv.conf").ok()?;
        ClusterDomain::detect(&resolv_conf, &run.pod_namespace)
    });

    // A restarted container keeps its pod's name, so a random suffix tells the two processes apart in the Lease.
    let identity = format!("{}-{:08x}", run.pod_name, fastrand::u32(..));
    let (role, role_seen) = watch::channel(Role::Standby);
    let settings = Settings {
        namespace: run.pod_namespace,
        name: run.lease_name,
        identity,
    };
    let leader_stop = CancellationToken::new();
    let election = leadership::run(client.clone(), settings, role, leader_stop.clone());
    let election = tokio::spawn(election);

    let (trigger, triggers) = mpsc::channel(TRIGGER_QUEUE);
    let (name, image) = (run.pod_name, run.default_image);
    let mut ctx = Context::new(client, name, role_seen, trigger, image, lifetimes);
    ctx.cluster_domain = cluster_domain.unwrap_or_default();
    let ctx = Arc::new(ctx);
    let http = tokio::spawn(server::serve(listener, ctx.clone(), leader_stop.clone()));
    let mut namespaces = run.watch_namespaces;
    namespaces.retain(|namespace| !namespace.is_empty());
    info!(
        version = env!("CARGO_PKG_VERSION"),
        ?namespaces,
        cluster_domain = ctx.cluster_domain.as_str(),
        "operator starting"
    );
    controller::run(ctx, namespaces, triggers, stop).await;

    // Release the Lease only now, so that no other operator acts during our last reconciles.
    leader_stop.cancel();
    election.await.context("leader election task failed")?;
    http.await
        .context("HTTP server task failed")?
        .context("serve probes and metrics")?;
    info!("operator stopped");
    Ok(())
}

fn stop_on_signal(stop: CancellationToken) -> anyhow::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    tokio::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        info!("stop signal received");
        stop.cancel();
    });
    Ok(())
}
