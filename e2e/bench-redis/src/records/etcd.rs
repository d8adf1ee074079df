//! Starts three etcd servers, with TLS for clients and peers.

use std::path::{Path, PathBuf};

use anyhow::Result;
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::servers::{HOST, write_certificate};

/// The Go benchmarks' `go.mod` has its version.
pub const PACKAGE: &str = "go.etcd.io/etcd/server/v3";

pub struct Servers {
    processes: Vec<Child>,
    pub addresses: Vec<String>,
    data: TempDir,
}

impl Servers {
    /// Does not wait until they are ready, because their client does.
    pub fn start(binary: &Path, dir: &Path) -> Result<Servers> {
        let data = TempDir::with_prefix_in("taskstore-bench-etcd-", dir)?;
        write_certificate(data.path())?;
        let three = || ports::reserve::<3>().map(|it| it.map(|port| format!("{HOST}:{port}")));
        let (addresses, peers) = (three()?, three()?);
        let members: Vec<_> = peers
            .iter()
            .map(|peer| format!("{peer}=https://{peer}"))
            .collect();
        let start = |(client, peer): (&String, &String)| {
            Command::new(binary)
                .args(["--name", peer, "--initial-cluster", &members.join(",")])
                .arg(format!("--listen-client-urls=https://{client}"))
                .arg(format!("--advertise-client-urls=https://{client}"))
                .arg(format!("--listen-peer-urls=https://{peer}"))
                .arg(format!("--initial-advertise-peer-urls=https://{peer}"))
                // Otherwise gRPC shares its port, and goes through Go's slower HTTP server.
                .arg(format!("--listen-client-http-urls=https://{HOST}:0"))
                .args([
                    "--cert-file=tls.crt",
                    "--key-file=tls.key",
                    "--peer-auto-tls",
                    "--log-level=fatal",
                ])
                .current_dir(&data)
                .kill_on_drop(true)
                .spawn()
        };
        let processes = addresses
            .iter()
            .zip(&peers)
            .map(start)
            .collect::<Result<_, _>>()?;
        Ok(Servers {
            processes,
            addresses: addresses.into(),
            data,
        })
    }

    pub fn certificate_file(&self) -> PathBuf {
        self.data.path().join("tls.crt")
    }

    pub fn pids(&self) -> Vec<u32> {
        self.processes.iter().filter_map(Child::id).collect()
    }
}
