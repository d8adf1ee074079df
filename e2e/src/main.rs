//! `cargo xtask`: the development harness. `cargo cluster`, `cargo e2e` and `cargo verify` are short for its commands.

use anyhow::Result;
use clap::{Parser, Subcommand};
use e2e::build::tasks::{self, Forwarded};
use e2e::build::{baseline, site};
use e2e::checks::{advisories, cgroup_v2, operator, ui, verify};
use e2e::cluster::{Cluster, install, local};
use e2e::process::succeeded;
use e2e::progress::say;
use e2e::release::{artifacts, manifest, pgo};
use e2e::{demo, tests};
use std::process::ExitCode;

#[derive(Parser)]
#[command(
    bin_name = "cargo xtask",
    about = "Development harness: local Kubernetes, demo, e2e tests, checks and releases"
)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Check the dependencies for known vulnerabilities
    Advisories(advisories::Options),
    /// Build a release: images, binaries, charts, `install.yaml`, the Python package and checksums
    Artifacts(artifacts::Artifacts),
    /// Build the last release's `taskstore`, and print its path
    Baseline,
    /// Run the cluster test of `cargo verify cgroup-v2` (used by its virtual machine)
    #[command(hide = true)]
    CgroupV2Guest,
    /// Manage a local Kubernetes cluster with an S3 server
    ///
    /// Pods reach the S3 server at https://s3.bucket.svc:7070, and this machine at https://198.18.0.3:7070, with
    /// path-style addressing. Pods can also use virtual-hosted addressing for the bucket `backups`. The CA is
    /// /var/lib/taskstore-local/pki/ca.crt, the access key ID is taskstore-local, and the secret key is in
    /// s3-secret-access-key in the same directory. Each directory in /var/lib/taskstore-local-buckets is a bucket.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Run the demo: process the Debian package index while killing the leader and the operator
    Demo(demo::Settings),
    /// Test the operator against a real API server: crash recovery, and load with many clusters
    Operator(operator::Selection),
    /// Build and push both images, and print the install command
    Images(artifacts::Images),
    /// Regenerate the protocol's types, the CRDs, `charts/install.yaml` and the reference pages
    Generate,
    /// Build the manual as a site with search, and print the path of its front page
    Manual(site::Options),
    /// Compare the speed of TaskStore and Redis
    BenchRedis(Forwarded),
    /// Run libFuzzer on the parsers and on the state machine's commands
    Fuzz(Forwarded),
    /// Run `cargo sim` with an optimized build, for long searches
    Sim(Forwarded),
    /// Build only the release image's `taskstore`, with profile-guided optimisation, and print its path
    Pgo,
    /// Regenerate the README's screenshot of the web UI
    Screenshot,
    /// Run end-to-end tests on Kubernetes
    E2e(tests::Selection),
    /// Run all checks and tests, or the named ones
    Verify(verify::Selection),
}

#[derive(Subcommand, Debug)]
enum ClusterCommand {
    /// Create the cluster, or restart its killed nodes
    Up,
    /// Delete the cluster
    Down {
        /// Keep the S3 buckets. The next `up` serves them again, with a new secret key
        #[arg(long)]
        keep_bucket: bool,
    },
    /// Show which machines and daemons are running
    Status,
    /// Build the images, load them onto every node and install the operator
    Install,
    /// Power off a node
    Kill { node: String },
    /// Power on a killed node
    Start { node: String },
    /// Partition these nodes from all others
    Cut {
        #[arg(required = true)]
        nodes: Vec<String>,
    },
    /// Reconnect a partitioned node
    Heal { node: String },
    /// Run the volume provisioner (used by the control plane)
    #[command(hide = true)]
    Provision(local::Provisioner),
}

#[tokio::main]
async fn main() -> ExitCode {
    match run(Arguments::parse().command).await {
        Ok(code) => code,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(command: Command) -> Result<ExitCode> {
    match command {
        Command::Advisories(options) => advisories::check(&options).await?,
        Command::Artifacts(settings) => {
            println!("{}", artifacts::write(&settings).await?.display())
        }
        Command::Baseline => println!("{}", baseline::binary().await?.display()),
        Command::CgroupV2Guest => cgroup_v2::guest::main().await?,
        Command::Cluster(command) => cluster(command).await?,
        Command::Demo(settings) if settings.app_pods => {
            let cluster = demo::prepare(&settings).await?;
            tests::app_pods_demo(tests::TestContext {
                cluster: cluster.clone(),
                namespace: demo::NAMESPACE.into(),
                measurements: Default::default(),
                idle_time: Default::default(),
            })
            .await?;
            demo::print_next_steps(&cluster);
        }
        Command::Demo(settings) => return demo::main(&settings).await,
        Command::Operator(selection) => operator::main(&selection).await?,
        Command::Images(settings) => artifacts::push(&settings).await?,
        Command::Generate => {
            tasks::generate().await?;
            manifest::write().await?;
        }
        Command::Manual(options) => {
            let site = site::build(&options).await?;
            println!("{}", site.join("index.html").display());
        }
        Command::BenchRedis(rest) => succeeded(tasks::bench_redis().args(rest.arguments)).await?,
        Command::Fuzz(rest) => succeeded(tasks::fuzz().args(rest.arguments)).await?,
        Command::Sim(rest) => succeeded(tasks::optimized_sim().args(rest.arguments)).await?,
        Command::Pgo => println!("{}", pgo::taskstore().await?.display()),
        Command::E2e(selection) => return tests::main(&selection).await,
        Command::Screenshot => ui::screenshot().await?,
        Command::Verify(selection) => return verify::main(&selection).await,
    }
    Ok(ExitCode::SUCCESS)
}

async fn cluster(command: ClusterCommand) -> Result<()> {
    match command {
        ClusterCommand::Up => up().await,
        ClusterCommand::Down { keep_bucket } => {
            let buckets = match keep_bucket {
                true => local::Buckets::Keep,
                false => local::Buckets::Delete,
            };
            local::down(buckets).await
        }
        ClusterCommand::Status => {
            print!("{}", local::status().await?);
            Ok(())
        }
        ClusterCommand::Install => {
            let product = install::from_checkout(&Cluster::open(None).await?).await?;
            println!("{}\n{}", product.node.reference, product.operator.reference);
            Ok(())
        }
        ClusterCommand::Kill { node } => local::kill(local::node(&node)?).await,
        ClusterCommand::Start { node } => local::start(local::node(&node)?).await,
        ClusterCommand::Cut { nodes } => {
            let partition = nodes.iter().map(|node| local::node(node));
            local::cut(&partition.collect::<Result<Vec<_>>>()?).await
        }
        ClusterCommand::Heal { node } => local::heal(local::node(&node)?).await,
        ClusterCommand::Provision(provisioner) => provisioner.run().await,
    }
}

async fn up() -> Result<()> {
    let start = std::time::Instant::now();
    let found = local::up().await?;
    local::serve_buckets().await?;
    let state = match found {
        local::Startup::Created => format!("up after {:.1} s", start.elapsed().as_secs_f64()),
        local::Startup::Running => "already up".to_owned(),
    };
    say(&format!("The local cluster is {state}. To use it:"));
    println!(
        "export KUBECONFIG={}",
        local::layout::kubeconfig().display()
    );
    println!("export PATH={}/bin:$PATH", local::layout::STATE);
    Ok(())
}

#[cfg(test)]
mod cli_tests {
    use super::*;

    fn parse(line: &str) -> Result<Command, clap::Error> {
        let words = ["harness"].into_iter().chain(line.split(' '));
        Arguments::try_parse_from(words).map(|arguments| arguments.command)
    }

    #[test]
    fn unknown_check_is_rejected() {
        assert!(parse("verify fmt nonsense").is_err());
    }
}
