//! Runs the operator binary as a process.

use std::fs::OpenOptions;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result};
use tokio::process::{Child, Command};

/// The operator's binary, and the directory for its files.
pub struct Binary {
    pub file: PathBuf,
    /// Directory for logs and kubeconfigs.
    pub dir: PathBuf,
}

/// The settings of one process.
pub struct Settings<'a> {
    /// Name of the process in the Lease, in Events and of its log.
    pub name: &'a str,
    /// Name of the Lease. Every process has its own, so that none waits for the term of one that died.
    pub lease: &'a str,
    pub kubeconfig: &'a Path,
    /// The namespace to watch. None means all.
    pub namespace: Option<&'a str>,
    pub metrics_port: u16,
}

impl Binary {
    pub fn start(&self, settings: &Settings<'_>) -> Result<Child> {
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.log(settings.name))?;
        let mut command = Command::new(&self.file);
        command
            .arg("run")
            .args(["--default-image", "taskstore:1"])
            .args(["--lease-name", settings.lease])
            .args(["--pod-name", settings.name])
            .args(["--pod-namespace", settings.namespace.unwrap_or("default")])
            .args([
                "--metrics-address",
                &format!("127.0.0.1:{}", settings.metrics_port),
            ])
            .env("KUBECONFIG", settings.kubeconfig)
            // The chart sets the same.
            .env("MIMALLOC_PURGE_DELAY", "0")
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .kill_on_drop(true);
        if let Some(namespace) = settings.namespace {
            command.args(["--watch-namespaces", namespace]);
        }
        let started = command.spawn();
        started.with_context(|| format!("start {}", self.file.display()))
    }

    pub fn log(&self, name: &str) -> PathBuf {
        self.dir.join(format!("{name}.log"))
    }
}
