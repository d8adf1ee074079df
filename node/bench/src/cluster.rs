//! A local cluster of three member processes on loopback addresses, bootstrapped as the operator does it.

use std::fs::File;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use taskstore_api::tls::ClientTls;
use taskstore_api::{Endpoints, Pem, Trust, admin, v1};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::Options;
use member::config::Ports;
use member::process;
use raft::certs::Authority;
use raft::loopback::own_address;
use raft::transport::tls::member_name;
use server::net::tls::{CERTIFICATE_FILE, KEY_FILE};

mod access;
pub mod backup;
mod learner;
mod processes;
mod standby;
pub mod usage;

const MEMBERS: usize = 3;
const INCARNATION: u16 = 1;
/// The name in the certificates of the client ports.
const SERVER_NAME: &str = "localhost";
/// For a member to respond, or for a leader to be elected.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// For a member with a large backlog to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(300);
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A member's index is its member number minus one.
pub struct LocalCluster {
    binary: PathBuf,
    pub dir: PathBuf,
    keep: bool,
    pub has_rbac: bool,
    cluster_id: String,
    incarnation: u16,
    /// Added to the command line of each member that starts.
    arguments: Vec<String>,
    authority: Authority,
    operator: ClientTls,
    members: Vec<Member>,
}

struct Member {
    volume_uid: String,
    address: Ipv4Addr,
    process: Child,
}

impl LocalCluster {
    pub async fn start(options: &Options) -> anyhow::Result<LocalCluster> {
        let binary = std::env::current_exe().context("cannot find the current executable")?;
        LocalCluster::start_with(binary, options).await
    }

    /// Starts members from this `taskstore` binary.
    pub async fn start_with(binary: PathBuf, options: &Options) -> anyhow::Result<LocalCluster> {
        let dir = options
            .dir
            .join(format!("taskstore-bench-{}", std::process::id()));
        let mut store = LocalCluster::without_members(binary, dir, INCARNATION)?;
        (store.keep, store.has_rbac) = (options.keep, options.rbac);
        for _ in 0..MEMBERS {
            store.add()?;
        }
        store.bootstrap().await.with_context(|| store.log_tails())?;
        Ok(store)
    }

    fn without_members(
        binary: PathBuf,
        dir: PathBuf,
        incarnation: u16,
    ) -> anyhow::Result<LocalCluster> {
        std::fs::create_dir_all(&dir)
            .with_context(|| format!("cannot create {}", dir.display()))?;
        let cluster_id = Uuid::new_v4().to_string();
        let authority = Authority::new(&cluster_id)?;
        let operator = authority.operator()?;
        let operator = ClientTls {
            ca_pem: operator.ca_pem,
            cert_pem: operator.certificate_pem,
            key_pem: operator.key_pem,
        };
        Ok(LocalCluster {
            binary,
            dir,
            keep: false,
            has_rbac: false,
            cluster_id,
            incarnation,
            arguments: Vec::new(),
            authority,
            operator,
            members: Vec::new(),
        })
    }

    fn member_id(&self, index: usize) -> u64 {
        (u64::from(self.incarnation) << 32) + index as u64 + 1
    }

    /// Starts another member, and returns its index.
    pub fn add(&mut self) -> anyhow::Result<usize> {
        let index = self.members.len();
        let tls_dir = self.tls_dir(index);
        self.authority
            .member(self.member_id(index))?
            .write_to(&tls_dir)?;
        let client = self.authority.issue(vec![SERVER_NAME.into()])?;
        client.write_pair(&tls_dir, CERTIFICATE_FILE, KEY_FILE)?;
        let address = own_address();
        let volume_uid = Uuid::new_v4().to_string();
        let process = self.spawn(index, &volume_uid, address)?;
        self.members.push(Member {
            volume_uid,
            address,
            process,
        });
        Ok(index)
    }

    fn tls_dir(&self, index: usize) -> PathBuf {
        self.data_dir(index).with_extension("tls")
    }

    pub fn data_dir(&self, index: usize) -> PathBuf {
        self.dir.join(format!("m{}", index + 1))
    }

    pub fn log_file(&self, index: usize) -> PathBuf {
        self.data_dir(index).with_extension("log")
    }

    /// The clients' token, if authorization is enabled.
    pub fn token_file(&self) -> PathBuf {
        self.dir.join("token")
    }

    fn spawn(&self, index: usize, volume_uid: &str, address: Ipv4Addr) -> anyhow::Result<Child> {
        std::fs::create_dir_all(self.data_dir(index))?;
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log_file(index))?;
        let child = Command::new(&self.binary)
            .arg("member")
            .arg("--data-dir")
            .arg(self.data_dir(index))
            .arg("--tls-dir")
            .arg(self.tls_dir(index))
            .args(["--cluster-id", &self.cluster_id])
            .args(["--incarnation", &self.incarnation.to_string()])
            .args(["--member-id", &self.member_id(index).to_string()])
            .args(["--volume-uid", volume_uid])
            .args(["--name", &address.to_string()])
            .args(["--listen-ip", &address.to_string()])
            .args(&self.arguments)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .kill_on_drop(true)
            .spawn();
        child.context("cannot start a member")
    }

    async fn bootstrap(&self) -> anyhow::Result<()> {
        for index in 0..MEMBERS {
            self.format(index).await?;
        }
        // Set the rules first: once two members elect a leader, the third no longer accepts initial rules.
        if self.has_rbac {
            let access = Some(self.create_access()?);
            let rules = v1::SetAccessRequest { access };
            for index in 0..MEMBERS {
                let mut admin = self.admin(index).await?;
                admin
                    .set_access(rules.clone())
                    .await
                    .context("set access rules")?;
            }
        }
        for index in 0..MEMBERS {
            let voters = (0..MEMBERS).map(|voter| self.descriptor(voter)).collect();
            let request = v1::InitializeRequest { voters };
            let mut admin = self.admin(index).await?;
            admin.initialize(request).await.context("initialize")?;
        }
        self.leader().await.map(drop)
    }

    pub fn descriptor(&self, index: usize) -> v1::Member {
        v1::Member {
            id: self.member_id(index),
            name: self.members[index].address.to_string(),
        }
    }

    pub async fn format(&self, index: usize) -> anyhow::Result<()> {
        let identity = v1::Identity {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.incarnation.into(),
            member_id: self.member_id(index),
            volume_uid: self.members[index].volume_uid.clone(),
        };
        let request = v1::FormatRequest {
            identity: Some(identity),
        };
        let mut admin = self.admin(index).await?;
        admin.format(request).await.context("format")?;
        Ok(())
    }

    /// Connects to the member's admin port. Retries until the member listens.
    async fn admin(&self, index: usize) -> anyhow::Result<admin::Client> {
        retry(START_TIMEOUT, async || self.connect(index).await).await
    }

    /// Returns the index of the leader and its status, once there is one that is ready.
    async fn leader(&self) -> anyhow::Result<(usize, v1::RaftStatus)> {
        let find = async || {
            for index in 0..self.members.len() {
                let status = self.ready(index).await.ok();
                if let Some(raft) = status.and_then(|it| it.raft).filter(|raft| raft.leads) {
                    return Ok((index, raft));
                }
            }
            bail!("no leader after {} s", START_TIMEOUT.as_secs())
        };
        retry(START_TIMEOUT, find).await
    }

    /// Fails unless the member is ready.
    async fn ready(&self, index: usize) -> anyhow::Result<v1::MemberStatus> {
        let mut admin = self.connect(index).await?;
        let watched = admin.watch_status(v1::WatchStatusRequest {}).await?;
        let status = watched.into_inner().message().await?;
        status
            .filter(|it| it.ready)
            .context("the member is not ready")
    }

    pub async fn connect(&self, index: usize) -> anyhow::Result<admin::Client> {
        let address = &self.addresses(Ports::default().admin)[index];
        let name = member_name(&self.cluster_id, self.member_id(index));
        Ok(admin::connect(address, &name, self.operator.clone()).await?)
    }

    pub fn addresses(&self, port: u16) -> Vec<String> {
        let of = |member: &Member| format!("{}:{port}", member.address);
        self.members.iter().map(of).collect()
    }

    /// Returns the members' client ports, the leader's first.
    pub async fn endpoints(&self) -> anyhow::Result<Endpoints> {
        let (leader, _) = self.leader().await?;
        let mut addresses = self.addresses(Ports::default().client);
        addresses.rotate_left(leader);
        Ok(Endpoints {
            addresses,
            trust: Trust::Tls {
                ca: Pem::Text(self.authority.ca_pem()),
                server_name: Some(SERVER_NAME.into()),
                identity: None,
            },
        })
    }

    pub async fn snapshot_leader(&self) -> anyhow::Result<()> {
        let mut admin = self.admin(self.leader().await?.0).await?;
        admin.snapshot(v1::SnapshotRequest {}).await?;
        Ok(())
    }

    /// Kills the leader's process, as a crash would. Returns the member's index.
    pub async fn kill_leader(&mut self) -> anyhow::Result<usize> {
        let (leader, _) = self.leader().await?;
        self.kill(leader).await?;
        Ok(leader)
    }

    pub async fn kill(&mut self, index: usize) -> anyhow::Result<()> {
        Ok(self.members[index].process.kill().await?)
    }

    pub async fn follower(&self) -> anyhow::Result<usize> {
        Ok((self.leader().await?.0 + 1) % MEMBERS)
    }

    pub async fn restart(&mut self, index: usize) -> anyhow::Result<()> {
        let member = &self.members[index];
        self.members[index].process = self.spawn(index, &member.volume_uid, member.address)?;
        self.until_ready(index).await
    }

    async fn until_ready(&self, index: usize) -> anyhow::Result<()> {
        let ready = retry(READY_TIMEOUT, async || self.ready(index).await).await;
        let with_logs = |_| anyhow!("a member is not ready\n{}", self.log_tails());
        ready.map(drop).map_err(with_logs)
    }

    pub fn members(&self) -> usize {
        self.members.len()
    }

    /// Best effort: the kernel may not allow it.
    pub fn reset_peak_memory(&self) {
        for pid in self.processes() {
            let _ = std::fs::write(format!("/proc/{pid}/clear_refs"), "5");
        }
    }

    /// Returns the highest RSS of any member since `reset_peak_memory`.
    pub fn resident_bytes_max(&self) -> u64 {
        let all = self.processes().into_iter().flat_map(process::memory);
        all.map(|it| it.resident_bytes_max).max().unwrap_or(0)
    }

    pub fn processes(&self) -> Vec<u32> {
        let members = self.members.iter();
        members.filter_map(|member| member.process.id()).collect()
    }

    /// Returns the last lines of each member's log, for error messages.
    pub fn log_tails(&self) -> String {
        let mut tails = String::new();
        for index in 0..self.members.len() {
            let text = std::fs::read_to_string(self.log_file(index)).unwrap_or_default();
            let lines: Vec<_> = text.lines().collect();
            let last = lines[lines.len().saturating_sub(5)..].join("\n  ");
            tails += &format!("member {}:\n  {last}\n", index + 1);
        }
        tails
    }
}

/// Retries until success. Returns the last error after the timeout.
async fn retry<T>(
    timeout: Duration,
    attempt: impl AsyncFn() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let deadline = Instant::now() + timeout;
    loop {
        match attempt().await {
            Err(_) if Instant::now() <= deadline => sleep(POLL_INTERVAL).await,
            result => return result,
        }
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        for member in &mut self.members {
            let _ = member.process.start_kill();
        }
        // The directory must not be removed before the processes have ended.
        let timeout = std::time::Instant::now() + EXIT_TIMEOUT;
        for member in &mut self.members {
            while matches!(member.process.try_wait(), Ok(None))
                && std::time::Instant::now() < timeout
            {
                std::thread::sleep(POLL_INTERVAL);
            }
        }
        if self.keep {
            eprintln!("kept {}", self.dir.display());
        } else if let Err(error) = std::fs::remove_dir_all(&self.dir) {
            eprintln!("cannot remove {}: {error}", self.dir.display());
        }
    }
}
