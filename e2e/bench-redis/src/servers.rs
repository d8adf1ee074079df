//! Starts Redis and its replicas, with an fsync for every write.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use redis::aio::MultiplexedConnection;
use redis::io::tcp::TcpSettings;
use redis::{AsyncConnectionConfig, InfoDict, IntoConnectionInfo, TlsCertificates, cmd, pipe};
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::time::sleep;

pub const HOST: &str = "127.0.0.1";
/// A replica may have to copy gigabytes.
const START_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How clients and replicas connect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    Plain,
    Tls,
}

pub struct Servers {
    processes: Vec<Child>,
    primary_port: u16,
    /// The self-signed certificate of all servers, if they use TLS.
    certificate: Option<String>,
    data: TempDir,
}

impl Servers {
    pub async fn start(dir: &Path, replicas: u32, transport: Transport) -> Result<Servers> {
        let data = TempDir::with_prefix_in("taskstore-bench-redis-", dir)?;
        let certificate = (transport == Transport::Tls).then(|| write_certificate(data.path()));
        let mut servers = Servers {
            processes: Vec::new(),
            primary_port: ports::reserve::<1>()?[0],
            certificate: certificate.transpose()?,
            data,
        };
        servers.start_server(servers.primary_port).await?;
        for _ in 0..replicas {
            servers.add_replica().await?;
        }
        Ok(servers)
    }

    /// Returns once the replica has all data.
    pub async fn add_replica(&mut self) -> Result<()> {
        self.start_server(ports::reserve::<1>()?[0]).await
    }

    async fn start_server(&mut self, port: u16) -> Result<()> {
        let replicas = self.processes.len();
        let own = self.data.path().join(replicas.to_string());
        std::fs::create_dir(&own)?;
        let mut server = Command::new("redis-server");
        server
            .args(["--bind", HOST])
            .args(["--appendonly", "yes", "--appendfsync", "always"])
            // By default, the first replication starts after five seconds.
            .args(["--repl-diskless-sync-delay", "0"])
            // By default, a replica that copies a large backlog under load is disconnected.
            .args(["--client-output-buffer-limit", "replica", "0", "0", "0"])
            .args(["--save", "", "--loglevel", "warning", "--dir"])
            .arg(&own);
        match self.certificate {
            None => server.args(["--port", &port.to_string()]),
            Some(_) => server
                .args(["--port", "0", "--tls-port", &port.to_string()])
                .args([
                    "--tls-cert-file",
                    "../tls.crt",
                    "--tls-key-file",
                    "../tls.key",
                ])
                .args(["--tls-ca-cert-file", "../tls.crt"])
                .args(["--tls-auth-clients", "no", "--tls-replication", "yes"]),
        };
        if replicas > 0 {
            server.args(["--replicaof", HOST, &self.primary_port.to_string()]);
        }
        let server = server.stdout(Stdio::null()).kill_on_drop(true).spawn()?;
        self.processes.push(server);
        self.wait_for(replicas).await
    }

    pub fn address(&self) -> String {
        format!("{HOST}:{}", self.primary_port)
    }

    pub fn certificate_file(&self) -> PathBuf {
        self.data.path().join("tls.crt")
    }

    pub fn pids(&self) -> Vec<u32> {
        self.processes.iter().filter_map(Child::id).collect()
    }

    async fn wait_for(&self, replicas: usize) -> Result<()> {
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
                && probe.query_async(&mut connection).await.ok() == Some((replicas,))
            {
                return Ok(());
            }
            ensure!(
                Instant::now() < deadline,
                "Redis did not start with {replicas} replicas"
            );
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Writes an RDB file, which is how Redis is backed up. It waits for a rewrite of the log that is in progress.
    pub async fn save(&self) -> Result<()> {
        let connection = &mut self.connect().await?;
        cmd("BGSAVE").arg("SCHEDULE").exec_async(connection).await?;
        while !self.data.path().join("0/dump.rdb").exists() {
            let info: InfoDict = cmd("INFO")
                .arg("persistence")
                .query_async(connection)
                .await?;
            let status = info.get::<String>("rdb_last_bgsave_status");
            ensure!(
                status.as_deref() == Some("ok"),
                "Redis cannot save its data"
            );
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Overrides two client defaults that would handicap Redis: Nagle's algorithm and a 500 ms response timeout.
    pub async fn connect(&self) -> Result<MultiplexedConnection> {
        let scheme = self.certificate.as_ref().map_or("redis", |_| "rediss");
        let info = format!("{scheme}://{HOST}:{}", self.primary_port).into_connection_info()?;
        let info = info.set_tcp_settings(TcpSettings::default().set_nodelay(true));
        let client = match &self.certificate {
            None => redis::Client::open(info)?,
            Some(certificate) => {
                let certificates = TlsCertificates {
                    client_tls: None,
                    root_cert: Some(certificate.clone().into()),
                };
                redis::Client::build_with_tls(info, certificates)?
            }
        };
        let config = AsyncConnectionConfig::new().set_response_timeout(None);
        let connection = client.get_multiplexed_async_connection_with_config(&config);
        connection.await.context("cannot connect to Redis")
    }
}

pub fn write_certificate(dir: &Path) -> Result<String> {
    let pair = rcgen::generate_simple_self_signed([HOST.to_owned()])?;
    std::fs::write(dir.join("tls.key"), pair.signing_key.serialize_pem())?;
    std::fs::write(dir.join("tls.crt"), pair.cert.pem())?;
    Ok(pair.cert.pem())
}
