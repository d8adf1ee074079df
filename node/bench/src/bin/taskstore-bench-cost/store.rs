//! Starts the store of a setup, and a client that keeps it busy.

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bench::cluster::LocalCluster;
use clap::{Args, FromArgMatches};
use member::config::Ports;
use taskstore_api::{Pem, Trust};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

use crate::Setup;

const START_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Clients follow leader hints after half a second.
const WARM_UP: Duration = Duration::from_secs(2);
const WARM_UP_REQUESTS_PER_CLIENT: f64 = 30.0;

/// What the leader has proposed since it started. Each request is one command.
#[derive(Debug, Clone, Copy)]
pub struct Totals {
    pub commands: f64,
    pub entries: f64,
}

impl Totals {
    pub fn since(self, start: Totals) -> Result<Totals> {
        ensure!(
            self.commands > start.commands,
            "the leader served no request"
        );
        Ok(Totals {
            commands: self.commands - start.commands,
            entries: self.entries - start.entries,
        })
    }
}

/// A store under load. Dropping it kills the processes.
pub struct Load {
    /// The names and ids of the processes to measure.
    pub processes: Vec<(&'static str, u32)>,
    /// The leader's health port.
    health: String,
    children: Vec<Child>,
    _cluster: Option<LocalCluster>,
}

impl Load {
    /// Returns once the clients have warmed up. `member` and `client` are `taskstore` binaries.
    pub async fn start(
        setup: Setup,
        member: &Path,
        client: &Path,
        dir: &Path,
        clients: u16,
    ) -> Result<Load> {
        fs::create_dir(dir)?;
        let mut bench = Command::new(client);
        // `--rows` is the spelling that every version of `taskstore` accepts.
        bench.args(["bench", "--existing", "--rows=cycle", "--seconds=3600"]);
        bench
            .arg(format!("--clients={clients}"))
            .arg("--dir")
            .arg(dir);
        let mut load = match setup {
            Setup::Dev => Load::dev(member, dir, &mut bench).await?,
            Setup::Cluster => Load::cluster(member, dir, &mut bench).await?,
        };
        let pid = load.spawn(bench.stdout(Stdio::null()))?;
        if setup == Setup::Cluster {
            load.processes.push(("client", pid));
        }
        let warm = WARM_UP_REQUESTS_PER_CLIENT * f64::from(clients);
        load.wait_for(async |load| {
            ensure!(
                load.totals().await?.commands >= warm,
                "the clients make no progress"
            );
            Ok(())
        })
        .await?;
        sleep(WARM_UP).await;
        Ok(load)
    }

    async fn dev(binary: &Path, dir: &Path, bench: &mut Command) -> Result<Load> {
        let listeners = [
            TcpListener::bind("127.0.0.1:0")?,
            TcpListener::bind("127.0.0.1:0")?,
        ];
        let (client, health) = (listeners[0].local_addr()?, listeners[1].local_addr()?);
        drop(listeners);
        let mut load = Load {
            processes: Vec::new(),
            health: health.to_string(),
            children: Vec::new(),
            _cluster: None,
        };
        let (mut dev, log) = (Command::new(binary), dir.join("log"));
        dev.args(["dev", "--data-dir"]).arg(dir.join("data"));
        dev.arg(format!("--client-port={}", client.port()));
        dev.arg(format!("--health-port={}", health.port()));
        let pid = load.spawn(dev.stdout(Stdio::null()).stderr(File::create(&log)?))?;
        load.processes.push(("dev", pid));
        let ready = load
            .wait_for(async |load| load.get("ready").await.map(drop))
            .await;
        ready.with_context(|| fs::read_to_string(log).unwrap_or_default())?;
        bench.arg(format!("--endpoint={client}"));
        Ok(load)
    }

    async fn cluster(binary: &Path, dir: &Path, bench: &mut Command) -> Result<Load> {
        let defaults = bench::Options::augment_args(clap::Command::new("")).get_matches_from([""]);
        let options = bench::Options {
            dir: dir.to_owned(),
            ..bench::Options::from_arg_matches(&defaults)?
        };
        let cluster = LocalCluster::start_with(binary.to_owned(), &options).await?;
        let endpoints = cluster.endpoints().await?;
        let Trust::Tls {
            ca: Pem::Text(ca),
            server_name: Some(server_name),
            ..
        } = &endpoints.trust
        else {
            bail!("the cluster does not use TLS");
        };
        fs::write(dir.join("ca.pem"), ca)?;
        bench.arg("--ca-file").arg(dir.join("ca.pem"));
        bench.arg(format!("--server-name={server_name}"));
        bench.arg(format!("--endpoint={}", endpoints.addresses.join(",")));
        let (addresses, pids) = (
            cluster.addresses(Ports::default().client),
            cluster.processes(),
        );
        let leader = addresses
            .iter()
            .position(|address| *address == endpoints.addresses[0]);
        let leader = leader.context("the leader is not a member")?;
        Ok(Load {
            processes: vec![
                ("leader", pids[leader]),
                ("follower", pids[(leader + 1) % pids.len()]),
            ],
            health: cluster
                .addresses(Ports::default().health)
                .swap_remove(leader),
            children: Vec::new(),
            _cluster: Some(cluster),
        })
    }

    fn spawn(&mut self, command: &mut Command) -> Result<u32> {
        let child = command
            .kill_on_drop(true)
            .spawn()
            .context("cannot start taskstore")?;
        let pid = child.id().context("taskstore has exited")?;
        self.children.push(child);
        Ok(pid)
    }

    /// Retries `check` until it succeeds, a process exits or the timeout passes.
    async fn wait_for(&mut self, check: impl AsyncFn(&Load) -> Result<()>) -> Result<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            for child in &mut self.children {
                if let Some(status) = child.try_wait()? {
                    bail!("taskstore has exited: {status}");
                }
            }
            match check(self).await {
                Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
                result => return result,
            }
        }
    }

    pub async fn totals(&self) -> Result<Totals> {
        let metrics = self.get("metrics").await?;
        let value = |name: &str| -> Result<f64> {
            let value = metrics
                .lines()
                .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            Ok(value
                .with_context(|| format!("the metric {name} is missing"))?
                .parse()?)
        };
        ensure!(
            value("taskstore_raft_leads")? == 1.0,
            "the leader changed during the run"
        );
        Ok(Totals {
            commands: value("taskstore_entry_commands_sum")?,
            entries: value("taskstore_entry_commands_count")?,
        })
    }

    async fn get(&self, path: &str) -> Result<String> {
        let client = reqwest::Client::builder()
            .no_proxy()
            .timeout(START_TIMEOUT)
            .build()?;
        let response = client.get(format!("http://{}/{path}", self.health)).send();
        Ok(response.await?.error_for_status()?.text().await?)
    }

    /// Kills the processes and waits for them, so that their directory can be removed.
    pub async fn stop(mut self) -> Result<()> {
        for child in self.children.iter_mut().rev() {
            child.kill().await?;
        }
        Ok(())
    }
}
