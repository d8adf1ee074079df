//! The `kubectl taskstore` plugin. kubectl finds this binary on the PATH by its name.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use clap::{Args, Parser, Subcommand};
use jiff::Timestamp;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use operator::clients::api_server;
use operator::plugin::{Session, connect, plan, report, restart, rollout, status, switchover};

#[derive(Parser)]
#[command(
    name = "kubectl-taskstore",
    bin_name = "kubectl taskstore",
    version,
    about = "Use, inspect and operate a TaskStoreCluster"
)]
struct Cli {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: Command,
}

/// Connection options. Defaults are the same as kubectl's.
#[derive(Args)]
struct Connection {
    /// Path to the kubeconfig file. Default: the one kubectl uses.
    #[arg(long, global = true)]
    kubeconfig: Option<PathBuf>,
    /// Kubeconfig context. Default: the current context.
    #[arg(long, global = true)]
    context: Option<String>,
    /// Namespace of the cluster. Default: the context's namespace.
    #[arg(long, short, global = true)]
    namespace: Option<String>,
}

#[derive(Subcommand)]
enum Command {
    /// Run a command on this machine as a client of the store, such as `taskstore` or your worker.
    ///
    /// The command gets TASKSTORE_ENDPOINTS and TASKSTORE_TOKEN_FILE. Needs `get` on the cluster and on the Secret
    /// CLUSTER-credentials, `list` on pods, and `get` and `create` on pods/portforward.
    Run {
        cluster: String,
        #[arg(last = true, required = true)]
        command: Vec<OsString>,
    },
    /// Serve the store's web UI on this machine, and print a link that signs you in.
    ///
    /// Needs the permissions of `run`.
    Ui {
        cluster: String,
        /// Local port. Default: any free one.
        #[arg(long, default_value_t = 0, hide_default_value = true)]
        port: u16,
    },
    /// Show members, conditions and the operation in progress.
    ///
    /// Needs `get` on the cluster. With the permissions of `switchover`, also shows replication lag.
    Status { cluster: String },
    /// Show what the next reconcile would do, without changing anything.
    ///
    /// Needs the permissions of `switchover`, and `list` on pods, PVCs, Services, ServiceAccounts,
    /// PodDisruptionBudgets, backups and restores in the namespace.
    Plan { cluster: String },
    /// Transfer Raft leadership to another voter (planned failover).
    ///
    /// Needs `get` on the Secret CLUSTER-ca, which gives full control over the store's members, and `get` and `create`
    /// on pods/portforward.
    Switchover {
        cluster: String,
        /// The new leader: the name of its pod. Default: the most up-to-date voter.
        #[arg(long)]
        to: Option<String>,
    },
    /// Start a rolling restart of all members, leader last.
    ///
    /// Sets `spec.restartedAt` and returns immediately. Needs `get` and `patch` on the cluster.
    Restart { cluster: String },
    /// Wait for a change of the spec to roll out, or undo a release of the app.
    #[command(subcommand)]
    Rollout(Rollout),
    /// Write a support bundle: the cluster's objects, events and logs, without secrets.
    ///
    /// Secrets, ConfigMaps and the logs of your own containers are left out. Environment variable values, your
    /// containers' commands and third-party annotations are redacted. Needs `get` on the cluster. Anything else that
    /// you may not read is skipped and listed in errors.txt.
    Report {
        cluster: String,
        /// The archive to create. Default: taskstore-report-NAMESPACE-CLUSTER-TIME.tar.gz.
        #[arg(long, short, value_name = "FILE")]
        output: Option<PathBuf>,
        /// Namespace of the operator, whose log lines about this cluster are included.
        #[arg(long, default_value = "taskstore-system")]
        operator_namespace: String,
    },
}

#[derive(Subcommand)]
enum Rollout {
    /// Wait until all pods run the current spec and are Ready. Fails if the rollout stalls.
    ///
    /// Needs `get` on the cluster.
    Status {
        cluster: String,
        /// How long to wait, such as `5m`. Default: no limit.
        #[arg(long, value_name = "DURATION", value_parser = parse_timeout)]
        timeout: Option<Duration>,
    },
    /// Set `spec.template` to the last other template that worked.
    ///
    /// Needs `get` and `patch` on the cluster, and `get` on the Secret CLUSTER-accepted-spec.
    Undo { cluster: String },
}

fn parse_timeout(text: &str) -> anyhow::Result<Duration> {
    Ok(text.parse::<jiff::SignedDuration>()?.try_into()?)
}

#[tokio::main]
async fn main() -> ExitCode {
    match run(Cli::parse()).await {
        Ok(code) => code,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(cli: Cli) -> anyhow::Result<ExitCode> {
    taskstore_wire::tls::install_crypto_provider();
    let config = config(&cli.connection).await?;
    let namespace = cli.connection.namespace;
    let namespace = namespace.unwrap_or_else(|| config.default_namespace.clone());
    let config = api_server::without_unused_roots(config);
    let client = Client::try_from(api_server::with_timeouts(config))?;
    let open = async |cluster: &str| Session::open(client, &namespace, cluster).await;
    let text = match &cli.command {
        Command::Run { cluster, command } => {
            return connect::run(&open(cluster).await?, command).await;
        }
        Command::Ui { cluster, port } => return connect::ui(&open(cluster).await?, *port).await,
        Command::Status { cluster } => status::run(&open(cluster).await?).await,
        Command::Plan { cluster } => plan::run(&open(cluster).await?).await,
        Command::Switchover { cluster, to } => {
            switchover::run(&open(cluster).await?, to.as_deref()).await
        }
        Command::Restart { cluster } => restart::run(&open(cluster).await?, Timestamp::now()).await,
        Command::Rollout(Rollout::Status { cluster, timeout }) => {
            rollout::status(&open(cluster).await?, *timeout).await
        }
        Command::Rollout(Rollout::Undo { cluster }) => rollout::undo(&open(cluster).await?).await,
        Command::Report {
            cluster,
            output,
            operator_namespace,
        } => {
            let session = open(cluster).await?;
            report::run(
                &session,
                operator_namespace,
                output.as_deref(),
                Timestamp::now(),
            )
            .await
        }
    };
    print!("{}", text?);
    Ok(ExitCode::SUCCESS)
}

async fn config(connection: &Connection) -> anyhow::Result<Config> {
    if connection.kubeconfig.is_none() && connection.context.is_none() {
        return Config::infer()
            .await
            .context("no kubeconfig or in-cluster configuration found");
    }
    let found = match &connection.kubeconfig {
        Some(path) => Kubeconfig::read_from(path)?,
        None => Kubeconfig::read()?,
    };
    let options = KubeConfigOptions {
        context: connection.context.clone(),
        ..KubeConfigOptions::default()
    };
    Ok(Config::from_custom_kubeconfig(found, &options).await?)
}
