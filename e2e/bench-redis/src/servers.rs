//! Starts Redis and its replicas, with an fsync for every write.

use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use redis::aio::MultiplexedConnection;
use redis::io::tcp::TcpSettings;
use redis::{AsyncConnectionConfig, IntoConnectionInfo, pipe};
use tempfile::TempDir;
use tokio::process::{Child, Command};

const HOST: &str = "127.0.0.1";
const START_TIMEOUT: Duration = Duration::from_secs(30);

pub struct Servers {
    processes: Vec<Child>,
    primary_port: u16,
    _data: TempDir,
}

impl Servers {
    pub async fn start(dir: &Path, replicas: u32) -> Result<Servers> {
        let data = TempDir::with_prefix_in("taskstore-bench-redis-", dir)?;
        let mut processes = Vec::new();
        let mut ports: Vec<u16> = Vec::new();
        for number in 0..=replicas {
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
        servers.wait_for(replicas).await?;
        Ok(servers)
    }

    pub fn pids(&self) -> Vec<u32> {
        self.processes.iter().filter_map(Child::id).collect()
    }

    async fn wait_for(&self, replicas: u32) -> Result<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        let mut probe = pipe();
        probe
            .set("ready", 1)
            .ignore()
            .cmd("WAIT")
            .arg(replicas)
            .arg(100);
        loop {
            if let Ok(mut connection) = self.connect().await
                && probe.query_async::<(u32,)>(&mut connection).await.ok() == Some((replicas,))
            {
                return Ok(());
            }
            ensure!(
                Instant::now() < deadline,
                "Redis did not start with {replicas} replicas"
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Overrides two client defaults that would handicap Redis: Nagle's algorithm and a 500 ms response timeout.
    pub async fn connect(&self) -> Result<MultiplexedConnection> {
        let info = (HOST, self.primary_port).into_connection_info()?;
        let info = info.set_tcp_settings(TcpSettings::default().set_nodelay(true));
        let config = AsyncConnectionConfig::new().set_response_timeout(None);
        let client = redis::Client::open(info)?;
        let connection = client.get_multiplexed_async_connection_with_config(&config);
        connection.await.context("cannot connect to Redis")
    }
}
