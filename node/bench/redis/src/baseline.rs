//! Redis with two replicas, used as a queue in the cheapest way: a task moves between two lists.

use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use load::clients::{Client, Step, run_for};
use redis::aio::MultiplexedConnection;
use redis::io::tcp::TcpSettings;
use redis::{AsyncConnectionConfig, Direction, IntoConnectionInfo, Pipeline, pipe};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use super::{Options, Run};

const HOST: &str = "127.0.0.1";
const WAITING: &str = "waiting";
const RUNNING: &str = "running";
const START_TIMEOUT: Duration = Duration::from_secs(30);

struct Servers {
    processes: Vec<Child>,
    primary_port: u16,
    _data: TempDir,
}

impl Servers {
    async fn start(dir: &Path) -> Result<Servers> {
        let data = TempDir::with_prefix_in("taskstore-bench-redis-", dir)?;
        let mut processes = Vec::new();
        let mut ports: Vec<u16> = Vec::new();
        for number in 0..3 {
            let own = data.path().join(number.to_string());
            std::fs::create_dir(&own)?;
            let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?
                .local_addr()?
                .port();
            let mut server = Command::new("redis-server");
            server
                .args(["--bind", HOST, "--port", &port.to_string()])
                .args(["--appendonly", "yes", "--appendfsync", "always"])
                // By default, the first replication starts after five seconds.
                .args(["--repl-diskless-sync-delay", "0"])
                .args(["--save", "", "--loglevel", "warning", "--dir"])
                .arg(&own);
            if let Some(primary) = ports.first() {
                server.args(["--replicaof", HOST, &primary.to_string()]);
            }
            processes.push(server.stdout(Stdio::null()).kill_on_drop(true).spawn()?);
            ports.push(port);
        }
        let servers = Servers {
            processes,
            primary_port: ports[0],
            _data: data,
        };
        servers.wait_for_replicas().await?;
        Ok(servers)
    }

    async fn wait_for_replicas(&self) -> Result<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        let mut probe = pipe();
        probe.set("ready", 1).ignore().cmd("WAIT").arg(2).arg(100);
        loop {
            if let Ok(mut connection) = self.connect().await
                && let Ok((2,)) = probe.query_async::<(u32,)>(&mut connection).await
            {
                return Ok(());
            }
            ensure!(
                Instant::now() < deadline,
                "Redis did not start with two replicas"
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Overrides two client defaults that would handicap Redis: Nagle's algorithm and a 500 ms response timeout.
    async fn connect(&self) -> Result<MultiplexedConnection> {
        let info = (HOST, self.primary_port).into_connection_info()?;
        let info = info.set_tcp_settings(TcpSettings::default().set_nodelay(true));
        let config = AsyncConnectionConfig::new().set_response_timeout(None);
        let client = redis::Client::open(info)?;
        let connection = client.get_multiplexed_async_connection_with_config(&config);
        connection.await.context("cannot connect to Redis")
    }
}

pub async fn run(options: &Options, clients: usize) -> Result<Run> {
    let servers = Servers::start(&options.dir).await?;
    let mut workers = Vec::new();
    for number in 0..clients {
        let mut payload = format!("{number:>8}").into_bytes();
        payload.resize(options.payload_bytes.max(payload.len()), b'x');
        workers.push(Worker {
            connection: servers.connect().await?,
            payload,
            is_pipelined: options.pipeline,
            pending: None,
        });
    }
    let processes: Vec<_> = servers.processes.iter().filter_map(Child::id).collect();
    let measured = run_for(workers, Duration::from_secs(options.seconds), &processes).await?;
    let error = measured.error.as_deref().unwrap_or("no task was completed");
    ensure!(
        measured.errors == 0 && measured.tasks > 0,
        "Redis failed: {error}"
    );
    Ok(Run {
        cycles_per_second: measured.per_second(),
        cpu_ms_per_1000: measured.cpu_ms_per_1000(),
    })
}

struct Worker {
    connection: MultiplexedConnection,
    payload: Vec<u8>,
    is_pipelined: bool,
    /// The task to complete together with the next claim.
    pending: Option<Vec<u8>>,
}

impl Client for Worker {
    /// Creates, claims and completes a task.
    async fn step(&mut self) -> Result<Step> {
        let connection = &mut self.connection;
        let begin = Instant::now();
        let mut create = pipe();
        replicated(create.lpush(WAITING, &self.payload))
            .exec_async(connection)
            .await?;
        let took = begin.elapsed();

        let mut claim = pipe();
        let tasks = u64::from(self.pending.is_some());
        if let Some(pending) = self.pending.take() {
            claim.lrem(RUNNING, 1, pending).ignore();
        }
        claim.lmove(WAITING, RUNNING, Direction::Right, Direction::Left);
        let (claimed,): (Option<Vec<u8>>,) = replicated(&mut claim).query_async(connection).await?;
        match claimed {
            Some(task) if !self.is_pipelined => {
                let mut complete = pipe();
                replicated(complete.lrem(RUNNING, 1, task))
                    .exec_async(connection)
                    .await?;
                Ok(Step { tasks: 1, took })
            }
            pending => {
                self.pending = pending;
                Ok(Step { tasks, took })
            }
        }
    }
}

/// Waits without a timeout for one replica, which forms a quorum of three with the primary.
fn replicated(commands: &mut Pipeline) -> &mut Pipeline {
    commands.cmd("WAIT").arg(1).arg(0).ignore()
}
