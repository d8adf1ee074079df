//! Redis with two replicas, as a queue. It gets the leanest commands there are: a task is moved between two lists.

use super::resp::{Answer, Connection};
use super::{Settings, Turn};
use crate::process::program;
use anyhow::{Context, Result, ensure};
use load::clients::{Client, Step, run_for};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::process::Child;

const WAITING: &[u8] = b"waiting";
const RUNNING: &[u8] = b"running";
/// Waits for a replica, which makes a majority of three with the primary. The time limit 0 means none.
const WAIT: &[&[u8]] = &[b"WAIT", b"1", b"0"];
const START_TIMEOUT: Duration = Duration::from_secs(30);

struct Servers {
    processes: Vec<Child>,
    primary: SocketAddr,
    _data: TempDir,
}

impl Servers {
    async fn start(dir: &Path) -> Result<Servers> {
        let data = tempfile::Builder::new()
            .prefix("taskstore-peers-")
            .tempdir_in(dir)?;
        let mut processes = Vec::new();
        let mut addresses: Vec<SocketAddr> = Vec::new();
        for number in 0..3 {
            let own = data.path().join(number.to_string());
            std::fs::create_dir(&own)?;
            let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?
                .local_addr()?
                .port();
            let mut server = program("redis-server", ["--bind", "127.0.0.1", "--save", ""]);
            server
                .args(["--appendonly", "yes", "--appendfsync", "always"])
                .args([
                    "--port",
                    &port.to_string(),
                    "--loglevel",
                    "warning",
                    "--dir",
                ])
                .arg(&own);
            if let Some(primary) = addresses.first() {
                server.args(["--replicaof", "127.0.0.1", &primary.port().to_string()]);
            }
            processes.push(server.stdout(std::process::Stdio::null()).spawn()?);
            addresses.push((Ipv4Addr::LOCALHOST, port).into());
        }
        let servers = Servers {
            processes,
            primary: addresses[0],
            _data: data,
        };
        servers.ready().await.context("Redis did not start")?;
        Ok(servers)
    }

    /// Returns once both replicas follow.
    async fn ready(&self) -> Result<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            if let Ok(mut connection) = Connection::open(self.primary).await {
                let follow: &[&[u8]] = &[b"WAIT", b"2", b"100"];
                let set: &[&[u8]] = &[b"SET", b"ready", b"1"];
                if let Ok([_, Answer::Number(2)]) = connection.call([set, follow]).await {
                    return Ok(());
                }
            }
            ensure!(Instant::now() < deadline, "no two replicas follow");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

pub async fn turn(settings: &Settings, clients: usize) -> Result<Turn> {
    let servers = Servers::start(&settings.dir).await?;
    let mut own = Vec::new();
    for number in 0..clients {
        let mut payload = format!("{number:>8}").into_bytes();
        payload.resize(settings.payload_bytes.max(payload.len()), b'x');
        let connection = Connection::open(servers.primary).await?;
        own.push(Worker {
            connection,
            payload,
            is_together: settings.together,
            held: None,
        });
    }
    let processes: Vec<_> = servers.processes.iter().filter_map(Child::id).collect();
    let measured = run_for(own, Duration::from_secs(settings.seconds), &processes).await?;
    let error = measured.error.as_deref().unwrap_or("no task was completed");
    ensure!(
        measured.errors == 0 && measured.tasks > 0,
        "Redis failed: {error}"
    );
    Ok(Turn {
        cycles_per_second: measured.per_second(),
        processor_ms_per_1000: measured.processor_ms_per_1000(),
        errors: 0,
    })
}

struct Worker {
    connection: Connection,
    payload: Vec<u8>,
    /// Whether a complete waits for the next claim, and leaves with it.
    is_together: bool,
    /// The task of that complete.
    held: Option<Vec<u8>>,
}

impl Client for Worker {
    /// Creates, claims and completes a task.
    async fn step(&mut self) -> Result<Step> {
        let begin = Instant::now();
        let create: &[&[u8]] = &[b"LPUSH", WAITING, &self.payload];
        self.connection.call([create, WAIT]).await?;
        let took = begin.elapsed();
        let claim: &[&[u8]] = &[b"LMOVE", WAITING, RUNNING, b"RIGHT", b"LEFT"];
        let (claimed, tasks) = match self.held.take() {
            Some(held) => {
                let commands: [&[&[u8]]; 3] = [&complete(&held), claim, WAIT];
                let [_, claimed, _] = self.connection.call(commands).await?;
                (claimed, 1)
            }
            None => {
                let [claimed, _] = self.connection.call([claim, WAIT]).await?;
                (claimed, 0)
            }
        };
        // Another client may have taken the task that this one has created, and has left its own.
        let Answer::Bytes(Some(task)) = claimed else {
            return Ok(Step { tasks, took });
        };
        if self.is_together {
            self.held = Some(task);
            return Ok(Step { tasks, took });
        }
        self.connection.call([&complete(&task), WAIT]).await?;
        Ok(Step { tasks: 1, took })
    }
}

fn complete(task: &[u8]) -> [&[u8]; 4] {
    [b"LREM", RUNNING, b"1", task]
}
