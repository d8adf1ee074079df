//! Starts the store of a setup, and a client that keeps it busy.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use cluster::{Cluster, Dev, Process, eventually, http_get};
use tempfile::TempDir;
use tokio::time::sleep;

use crate::Setup;

const START_TIMEOUT: Duration = Duration::from_secs(120);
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
    client: Option<Process>,
    _dev: Option<Dev>,
    _cluster: Option<Cluster>,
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
        bench.args(["bench", "--existing", "--scenarios=cycle", "--seconds=3600"]);
        bench
            .arg(format!("--clients={clients}"))
            .arg("--dir")
            .arg(dir);
        let mut load = match setup {
            Setup::Dev => Load::dev(member, dir, &mut bench).await?,
            Setup::Cluster => Load::cluster(member, dir, &mut bench).await?,
        };
        let child = bench.stdout(Stdio::null()).spawn();
        let client = load
            .client
            .insert(Process(child.context("cannot start taskstore")?));
        if setup == Setup::Cluster {
            load.processes.push(("client", client.pid()));
        }
        load.warm_up(WARM_UP_REQUESTS_PER_CLIENT * f64::from(clients))
            .await?;
        Ok(load)
    }

    async fn dev(binary: &Path, dir: &Path, bench: &mut Command) -> Result<Load> {
        let dev = Dev::start(binary, TempDir::new_in(dir)?, &[])?;
        let health = dev.health_address();
        let probe = async || http_get(&health, "/ready").await;
        let ready = eventually("taskstore dev", START_TIMEOUT, probe).await;
        ready.with_context(|| dev.log())?;
        bench.arg(format!("--endpoint={}", dev.address()));
        Ok(Load {
            processes: vec![("dev", dev.process.pid())],
            health,
            client: None,
            _dev: Some(dev),
            _cluster: None,
        })
    }

    async fn cluster(binary: &Path, dir: &Path, bench: &mut Command) -> Result<Load> {
        let cluster =
            bench::store::start(binary, dir, bench::store::MEMBERS_DEFAULT, false).await?;
        bench.envs(cluster.environment().await?);
        let (leader, pids) = (cluster.leader().await?, cluster.pids());
        let follower = (leader + 1) % pids.len();
        Ok(Load {
            processes: vec![("leader", pids[leader]), ("follower", pids[follower])],
            health: cluster.members[leader].address(|ports| ports.health),
            client: None,
            _dev: None,
            _cluster: Some(cluster),
        })
    }

    /// Waits until the leader has served this many requests, and a little longer.
    async fn warm_up(&mut self, requests: f64) -> Result<()> {
        let warm_or_exited = async || {
            if let Some(client) = &mut self.client
                && let Some(status) = client.0.try_wait()?
            {
                return Ok(Err(anyhow!("the client has exited: {status}")));
            }
            let served = self.totals().await?.commands;
            ensure!(served >= requests, "the clients make no progress");
            Ok(Ok(()))
        };
        eventually("the warm-up", START_TIMEOUT, warm_or_exited).await??;
        sleep(WARM_UP).await;
        Ok(())
    }

    pub async fn totals(&self) -> Result<Totals> {
        let metrics = http_get(&self.health, "/metrics").await?;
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
}
