//! A relay process.

use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::process::{Command, ExitStatus};

use raft::loopback::own_address;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::NamedTempFile;

use super::{Postgres, Process, Store, until};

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
        let value = || {
            let mut stream = TcpStream::connect((self.address, 7404)).ok()?;
            stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").ok()?;
            let mut text = String::new();
            stream.read_to_string(&mut text).ok()?;
            let value = text.lines().find_map(|line| line.strip_prefix(&series));
            value?.parse().ok()
        };
        let what = format!("{name} is as expected");
        until(&what, async || value().is_some_and(&holds)).await;
    }

    pub fn terminate(&mut self) -> ExitStatus {
        kill_process(Pid::from_child(&self.process.0), Signal::TERM).unwrap();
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
