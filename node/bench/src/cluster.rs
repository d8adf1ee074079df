//! Three members of this binary on loopback addresses. They are started, formatted and initialized as the operator
//! does it.

use std::fs::File;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use taskstore_api::tls::ClientTls;
use taskstore_api::{Endpoints, Pem, Trust, admin, v1};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::BenchArgs;
use member::config::Ports;
use member::process;
use raft::certs::Authority;
use raft::loopback::own_address;
use raft::transport::tls::member_name;
use server::client_tls::{CERTIFICATE_FILE, KEY_FILE};

pub mod bucket;
mod learner;
pub mod look;
mod rules;

const MEMBERS: usize = 3;
const INCARNATION: u16 = 1;
/// The name in the certificates of the client ports.
const SERVER_NAME: &str = "localhost";
/// Longest wait for a member to answer, or for the store to have a leader.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest wait for a member with many tasks to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(300);
/// Longest wait for a killed member to end.
const END_TIMEOUT: Duration = Duration::from_secs(5);
const ASK_AGAIN: Duration = Duration::from_millis(20);

/// Members are named by their index here, which is one below their number.
pub struct LocalStore {
    dir: PathBuf,
    keep: bool,
    pub has_rules: bool,
    cluster_id: String,
    authority: Authority,
    operator: ClientTls,
    members: Vec<Member>,
}

struct Member {
    volume_uid: String,
    address: Ipv4Addr,
    process: Child,
}

impl LocalStore {
    pub async fn start(args: &BenchArgs) -> anyhow::Result<LocalStore> {
        let dir = args
            .dir
            .join(format!("taskstore-bench-{}", std::process::id()));
        std::fs::create_dir_all(&dir).with_context(|| format!("cannot make {}", dir.display()))?;
        let cluster_id = Uuid::new_v4().to_string();
        let authority = Authority::new(&cluster_id)?;
        let operator = authority.operator()?;
        let operator = ClientTls {
            ca_pem: operator.ca_pem,
            cert_pem: operator.certificate_pem,
            key_pem: operator.key_pem,
        };
        let mut store = LocalStore {
            dir,
            keep: args.keep,
            has_rules: args.rules,
            cluster_id,
            authority,
            operator,
            members: Vec::new(),
        };
        for _ in 0..MEMBERS {
            store.add()?;
        }
        store
            .bootstrap()
            .await
            .with_context(|| store.last_words())?;
        Ok(store)
    }

    /// Starts another member, and returns its index.
    fn add(&mut self) -> anyhow::Result<usize> {
        let index = self.members.len();
        let tls_dir = self.tls_dir(index);
        self.authority
            .member(member_id(index))?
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

    fn data_dir(&self, index: usize) -> PathBuf {
        self.dir.join(format!("m{}", index + 1))
    }

    fn log_file(&self, index: usize) -> PathBuf {
        self.data_dir(index).with_extension("log")
    }

    /// The file with the token that clients show a store with rules.
    pub fn token_file(&self) -> PathBuf {
        self.dir.join("token")
    }

    fn spawn(&self, index: usize, volume_uid: &str, address: Ipv4Addr) -> anyhow::Result<Child> {
        std::fs::create_dir_all(self.data_dir(index))?;
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log_file(index))?;
        let program = std::env::current_exe().context("cannot find this program")?;
        let child = Command::new(program)
            .arg("member")
            .arg("--data-dir")
            .arg(self.data_dir(index))
            .arg("--tls-dir")
            .arg(self.tls_dir(index))
            .args(["--cluster-id", &self.cluster_id])
            .args(["--incarnation", &INCARNATION.to_string()])
            .args(["--member-id", &member_id(index).to_string()])
            .args(["--volume-uid", volume_uid])
            .args(["--name", &address.to_string()])
            .args(["--listen-ip", &address.to_string()])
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
        // Once two members have begun, they may lead the third one, which then takes no rules any more.
        if self.has_rules {
            let access = Some(self.new_rules()?);
            let rules = v1::SetAccessRequest { access };
            for index in 0..MEMBERS {
                let mut admin = self.admin(index).await?;
                admin
                    .set_access(rules.clone())
                    .await
                    .context("set the rules")?;
            }
        }
        for index in 0..MEMBERS {
            let voters = (0..MEMBERS).map(|voter| self.named(voter)).collect();
            let request = v1::InitializeRequest { voters };
            let mut admin = self.admin(index).await?;
            admin.initialize(request).await.context("initialize")?;
        }
        self.leader().await.map(drop)
    }

    /// Returns a member as the others know it.
    fn named(&self, index: usize) -> v1::Member {
        v1::Member {
            id: member_id(index),
            name: self.members[index].address.to_string(),
        }
    }

    async fn format(&self, index: usize) -> anyhow::Result<()> {
        let identity = v1::Identity {
            cluster_id: self.cluster_id.clone(),
            incarnation: INCARNATION.into(),
            member_id: member_id(index),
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
        retried(START_TIMEOUT, async || self.connect(index).await).await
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
            bail!("no member leads after {} s", START_TIMEOUT.as_secs())
        };
        retried(START_TIMEOUT, find).await
    }

    /// Returns the status of a member. Fails unless that is ready.
    async fn ready(&self, index: usize) -> anyhow::Result<v1::MemberStatus> {
        let mut admin = self.connect(index).await?;
        let watched = admin.watch_status(v1::WatchStatusRequest {}).await?;
        let status = watched.into_inner().message().await?;
        status.filter(|it| it.ready).context("it is not ready")
    }

    async fn connect(&self, index: usize) -> anyhow::Result<admin::Client> {
        let address = &self.addresses(Ports::default().admin)[index];
        let name = member_name(&self.cluster_id, member_id(index));
        Ok(admin::connect(address, &name, self.operator.clone()).await?)
    }

    /// Returns the addresses of one port of all members.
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

    /// Returns the index of a member that does not lead.
    pub async fn follower(&self) -> anyhow::Result<usize> {
        Ok((self.leader().await?.0 + 1) % MEMBERS)
    }

    pub async fn start_again(&mut self, index: usize) -> anyhow::Result<()> {
        let member = &self.members[index];
        self.members[index].process = self.spawn(index, &member.volume_uid, member.address)?;
        self.until_ready(index).await
    }

    async fn until_ready(&self, index: usize) -> anyhow::Result<()> {
        let ready = retried(READY_TIMEOUT, async || self.ready(index).await).await;
        let told = |_| anyhow!("a member is not ready\n{}", self.last_words());
        ready.map(drop).map_err(told)
    }

    pub fn members(&self) -> usize {
        self.members.len()
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Starts to measure the highest memory use anew, if the system allows that.
    pub fn forget_resident_bytes(&self) {
        for pid in self.processes() {
            let _ = std::fs::write(format!("/proc/{pid}/clear_refs"), "5");
        }
    }

    /// Returns the most memory that any member has held since `forget_resident_bytes`.
    pub fn resident_bytes_max(&self) -> u64 {
        let all = self.processes().into_iter().flat_map(process::memory);
        all.map(|it| it.resident_bytes_max).max().unwrap_or(0)
    }

    /// Returns the members' process ids.
    pub fn processes(&self) -> Vec<u32> {
        let members = self.members.iter();
        members.filter_map(|member| member.process.id()).collect()
    }

    /// Returns the end of each member's log, which shows what went wrong.
    fn last_words(&self) -> String {
        let mut words = String::new();
        for index in 0..self.members.len() {
            let text = std::fs::read_to_string(self.log_file(index)).unwrap_or_default();
            let lines: Vec<_> = text.lines().collect();
            let last = lines[lines.len().saturating_sub(5)..].join("\n  ");
            words += &format!("member {}:\n  {last}\n", index + 1);
        }
        words
    }
}

fn member_id(index: usize) -> u64 {
    (u64::from(INCARNATION) << 32) + index as u64 + 1
}

/// Asks again and again until that succeeds. After `patience` it returns the last error.
async fn retried<T>(
    patience: Duration,
    ask: impl AsyncFn() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let deadline = Instant::now() + patience;
    loop {
        match ask().await {
            Err(_) if Instant::now() <= deadline => sleep(ASK_AGAIN).await,
            answer => return answer,
        }
    }
}

impl Drop for LocalStore {
    fn drop(&mut self) {
        for member in &mut self.members {
            let _ = member.process.start_kill();
        }
        // The directory must not be removed before the processes have ended.
        let patience = std::time::Instant::now() + END_TIMEOUT;
        for member in &mut self.members {
            while matches!(member.process.try_wait(), Ok(None))
                && std::time::Instant::now() < patience
            {
                std::thread::sleep(ASK_AGAIN);
            }
        }
        if self.keep {
            eprintln!("kept {}", self.dir.display());
        } else if let Err(error) = std::fs::remove_dir_all(&self.dir) {
            eprintln!("cannot remove {}: {error}", self.dir.display());
        }
    }
}
