//! One `taskstore dev` on a loopback address of its own.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;
use raft::loopback::own_address;
use taskstore_api::{Endpoints, Trust};
use taskstore_wire::ports::Ports;
use tempfile::TempDir;

use crate::process::Process;

pub struct Dev {
    pub process: Process,
    ip: Ipv4Addr,
    /// Has the data directory `data`. Declared after `process`, so that it is removed after the exit.
    pub dir: TempDir,
}

impl Dev {
    /// Does not wait until the store is ready. `binary` is a `taskstore`.
    pub fn start(binary: impl Into<PathBuf>, dir: TempDir, arguments: &[&str]) -> Result<Dev> {
        let ip = own_address();
        let process = spawn(binary.into(), &dir, ip, arguments)?;
        Ok(Dev { process, ip, dir })
    }

    /// Kills the store, and starts it again with the same address and data.
    pub fn restart(&mut self, binary: impl Into<PathBuf>, arguments: &[&str]) -> Result<()> {
        self.process.kill();
        self.process = spawn(binary.into(), &self.dir, self.ip, arguments)?;
        Ok(())
    }

    /// The client port.
    pub fn address(&self) -> String {
        format!("{}:{}", self.ip, Ports::default().client)
    }

    pub fn health_address(&self) -> String {
        format!("{}:{}", self.ip, Ports::default().health)
    }

    pub fn endpoints(&self) -> Endpoints {
        Endpoints {
            addresses: vec![self.address()],
            trust: Trust::Plain,
        }
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).unwrap_or_default()
    }
}

fn spawn(binary: PathBuf, dir: &TempDir, ip: Ipv4Addr, arguments: &[&str]) -> Result<Process> {
    let mut command = Command::new(binary);
    command.args(["dev", &format!("--listen-ip={ip}"), "--data-dir"]);
    command.arg(dir.path().join("data")).args(arguments);
    Process::spawn(&mut command, &dir.path().join("log"))
}
