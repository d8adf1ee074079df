//! Starts, kills and partitions the processes of a cluster.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::process::{Command, ExitStatus};
use std::time::Duration;

use anyhow::{Context, Result};
use raft::certs::Authority;
use raft::transport::tls::{CLIENT_CERTIFICATE_FILE, CLIENT_KEY_FILE};
use taskstore_api::v1;
use taskstore_wire::ports::Ports;
use tempfile::TempDir;

use crate::clients::SERVER_NAME;
use crate::link::Link;
use crate::network::Network;
use crate::process::{Process, Signal};
use crate::proxies::{Pair, Proxies};
use crate::wait::eventually;

/// Methods name a member by its index in `members`. A member keeps its index, address and volume when it restarts.
pub struct Cluster {
    pub id: String,
    pub binary: PathBuf,
    /// Added to the command line of each member that starts.
    pub arguments: Vec<String>,
    /// Like `arguments`, until a restore is complete.
    pub(crate) restore_arguments: Vec<String>,
    /// Applies to members that are added afterwards.
    pub network: Network,
    /// The limit for every wait.
    pub timeout: Duration,
    pub authority: Authority,
    pub members: Vec<Member>,
    proxies: Proxies,
    /// Declared after `members`, so that it is removed after they have exited.
    pub dir: TempDir,
}

pub struct Member {
    pub id: u64,
    pub volume_uid: String,
    pub ip: IpAddr,
    pub ports: Ports,
    /// `None` after a kill.
    pub process: Option<Process>,
}

pub const fn member_id(incarnation: u64, number: u64) -> u64 {
    (incarnation << 32) + number
}

impl Member {
    pub fn incarnation(&self) -> u32 {
        (self.id >> 32) as u32
    }

    pub fn address(&self, port: impl Fn(Ports) -> u16) -> String {
        SocketAddr::new(self.ip, port(self.ports)).to_string()
    }

    /// The member as its peers know it.
    pub fn descriptor(&self) -> v1::Member {
        let name = match self.ip {
            IpAddr::V4(ip) => ip.to_string(),
            IpAddr::V6(_) => self.address(|ports| ports.peer),
        };
        v1::Member { id: self.id, name }
    }
}

impl Cluster {
    /// Creates a cluster without members. `binary` is a `taskstore`.
    pub fn new(binary: impl Into<PathBuf>, dir: TempDir, id: &str) -> Result<Cluster> {
        Ok(Cluster {
            id: id.into(),
            binary: binary.into(),
            arguments: Vec::new(),
            restore_arguments: Vec::new(),
            network: Network::Direct,
            timeout: Duration::from_secs(60),
            authority: Authority::new(id)?,
            members: Vec::new(),
            proxies: Proxies::default(),
            dir,
        })
    }

    /// Starts the first members, with blank volumes.
    pub fn add_founders(&mut self, count: u64) -> Result<()> {
        (1..=count).try_for_each(|number| self.add(member_id(1, number)).map(drop))
    }

    /// Starts a member with a blank volume, and returns its index.
    pub fn add(&mut self, id: u64) -> Result<usize> {
        let index = self.members.len();
        let (ip, ports) = self.network.allocate();
        if self.network == Network::Proxied {
            let (proxy, target) = ((ip, Ports::default().peer), (ip, ports.peer));
            self.proxies.add(index, proxy.into(), target.into())?;
        }
        self.members.push(Member {
            id,
            volume_uid: format!("volume-{}", index + 1),
            ip,
            ports,
            process: None,
        });
        self.start(index)?;
        Ok(index)
    }

    /// Starts the member's process, after killing one that still runs. Does not wait until it is ready.
    pub fn start(&mut self, index: usize) -> Result<()> {
        self.start_with(index, &mut Command::new(&self.binary), &[])
    }

    /// Like `start`, with additional arguments. `command` is a `taskstore`, or a wrapper whose last argument is one.
    pub fn start_with(
        &mut self,
        index: usize,
        command: &mut Command,
        more: &[String],
    ) -> Result<()> {
        self.kill(index);
        let (member, data_dir) = (&self.members[index], self.data_dir(index));
        let tls_dir = data_dir.with_extension("tls");
        fs::create_dir_all(&data_dir)?;
        self.authority.member(member.id)?.write_to(&tls_dir)?;
        let names = vec![SERVER_NAME.into(), member.ip.to_string()];
        let issued = self.authority.issue(names)?;
        issued.write_pair(&tls_dir, CLIENT_CERTIFICATE_FILE, CLIENT_KEY_FILE)?;
        let credentials_dir = self.credentials_dir();
        command.arg("member").args([
            format!("--data-dir={}", data_dir.display()),
            format!("--tls-dir={}", tls_dir.display()),
            format!("--backup-credentials-dir={}", credentials_dir.display()),
            format!("--cluster-id={}", self.id),
            format!("--incarnation={}", member.incarnation()),
            format!("--member-id={}", member.id),
            format!("--volume-uid={}", member.volume_uid),
            format!("--name={}", member.descriptor().name),
            format!("--listen-ip={}", member.ip),
            format!("--client-port={}", member.ports.client),
            format!("--admin-port={}", member.ports.admin),
            format!("--peer-port={}", member.ports.peer),
            format!("--health-port={}", member.ports.health),
        ]);
        command.args([&self.arguments, &self.restore_arguments, more].concat());
        let process = Process::spawn(command, &self.log_file(index))?;
        self.proxies.set_process(index, process.pid());
        self.members[index].process = Some(process);
        Ok(())
    }

    /// Kills the member's process, as a crash would.
    pub fn kill(&mut self, index: usize) {
        self.members[index].process = None;
    }

    /// Kills a member for good, and deletes its log. It keeps its index.
    pub fn remove(&mut self, index: usize) -> Result<()> {
        self.kill(index);
        self.proxies.remove(index);
        Ok(fs::remove_file(self.log_file(index))?)
    }

    pub fn process(&self, index: usize) -> Result<&Process> {
        let process = self.members[index].process.as_ref();
        process.context("the member was killed")
    }

    pub fn pids(&self) -> Vec<u32> {
        let processes = self.members.iter().flat_map(|member| &member.process);
        processes.map(Process::pid).collect()
    }

    pub fn signal(&self, index: usize, signal: Signal) -> Result<()> {
        self.process(index)?.signal(signal)
    }

    /// Waits until the member's process exits.
    pub async fn exit(&mut self, index: usize, limit: Duration) -> Result<ExitStatus> {
        let process = self.members[index].process.take();
        let exited = process.context("the member was killed")?.exit(limit).await;
        exited.with_context(|| self.log_tails())
    }

    /// Partitions these pairs of members, and heals all others. Needs `Network::Proxied`.
    pub fn partition(&self, pairs: Vec<Pair>) {
        assert_eq!(self.network, Network::Proxied);
        self.proxies.cut(pairs);
    }

    /// The link to a member of a proxied network.
    pub fn link(&self, index: usize) -> &Link {
        &self.proxies.links[&index]
    }

    pub fn data_dir(&self, index: usize) -> PathBuf {
        self.dir.path().join(format!("m{}", index + 1))
    }

    /// Returns the directory that has a subdirectory for each set of credentials and keys.
    pub fn credentials_dir(&self) -> PathBuf {
        self.dir.path().join("credentials")
    }

    pub fn log_file(&self, index: usize) -> PathBuf {
        self.data_dir(index).with_extension("log")
    }

    /// Returns everything that the member has logged.
    pub fn log(&self, index: usize) -> String {
        fs::read_to_string(self.log_file(index)).unwrap_or_default()
    }

    /// Returns the last lines of each member's log, for error messages.
    pub fn log_tails(&self) -> String {
        let tail = |index: usize| {
            let log = self.log(index);
            let lines: Vec<_> = log.lines().collect();
            let last = lines[lines.len().saturating_sub(8)..].join("\n  ");
            format!("member {}:\n  {last}\n", index + 1)
        };
        (0..self.members.len()).map(tail).collect()
    }

    /// Retries until success. After the timeout, fails with the last error and the members' logs.
    pub async fn wait<T>(&self, what: &str, attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
        let result = eventually(what, self.timeout, attempt).await;
        result.with_context(|| self.log_tails())
    }
}
