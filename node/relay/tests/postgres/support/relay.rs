//! A relay process.

use std::fs;
use std::net::Ipv4Addr;
use std::process::{Command, ExitStatus};

use cluster::{Process, Signal, http_get};
use raft::loopback::own_address;
use tempfile::NamedTempFile;

use super::{Postgres, Store, until};

pub const RELAY: &str = env!("CARGO_BIN_EXE_taskstore-relay");

/// Killed on drop.
pub struct Relay {
    process: Process,
    address: Ipv4Addr,
    log: NamedTempFile,
}

impl Relay {
    pub fn start(postgres: &Postgres, store: &Store, arguments: &[&str]) -> Relay {
        let (address, log) = (own_address(), NamedTempFile::new().unwrap());
        let mut command = Command::new(RELAY);
        command
            .args(["run", "--name=shop", &format!("--listen-ip={address}")])
            .arg("--database-url-file")
            .arg(postgres.url_file())
            .args(arguments)
            .envs(store.environment.clone())
            .stderr(log.reopen().unwrap());
        Relay {
            process: Process(command.spawn().unwrap()),
            address,
            log,
        }
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.log.path()).unwrap_or_default()
    }

    pub async fn until_logged(&self, text: &str) {
        let what = format!("the relay logs {text}");
        until(&what, async || self.log().contains(text)).await;
    }

    /// Waits until the metric, named without its prefix, has a value that meets the condition.
    pub async fn until_metric(&self, name: &str, holds: impl Fn(f64) -> bool) {
        let series = format!("taskstore_outbox_{name}{{outbox=\"shop\"}} ");
        let address = format!("{}:7404", self.address);
        let value = async || {
            let text = http_get(&address, "/metrics").await.ok()?;
            let value = text.lines().find_map(|line| line.strip_prefix(&series));
            value?.parse().ok()
        };
        let what = format!("{name} is as expected");
        until(&what, async || value().await.is_some_and(&holds)).await;
    }

    pub fn terminate(&mut self) -> ExitStatus {
        self.process.signal(Signal::TERM).unwrap();
        self.process.0.wait().unwrap()
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("relay:\n{}", self.log());
        }
    }
}
