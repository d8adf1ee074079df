//! Runs members as processes on loopback addresses, and formats and initializes them over the admin port, as
//! the operator does.

use std::ffi::OsString;
use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use member::config::Ports;
use raft::certs::Authority;
use raft::loopback::own_address;
use server::net::tls::{CERTIFICATE_FILE, KEY_FILE};
use taskstore_api::v1;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

pub const CLUSTER: &str = "6b6cbf1e-6f58-4a3c-9d0c-0d4f3c1c2d11";
/// The limit for every wait. It is generous, because the machine may be busy with other work.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// The name in the certificates of the client ports.
pub const SERVER_NAME: &str = "localhost";
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub struct Cluster {
    pub id: &'static str,
    pub dir: TempDir,
    pub authority: Authority,
    pub members: Vec<Process>,
    /// The port at which members know each other: their own, or that of proxies between them.
    peer_port: u16,
}

pub struct Process {
    cluster_id: &'static str,
    pub id: u64,
    pub volume_uid: String,
    /// The number of the member that the volume was formatted for.
    pub volume: u64,
    pub address: Ipv4Addr,
    pub child: Child,
}

pub fn member_name(id: u64) -> String {
    format!("m{}.i{}.{CLUSTER}.taskstore", id & 0xffff_ffff, id >> 32)
}

impl Cluster {
    /// Starts processes whose volumes are not stamped.
    pub fn blank(count: u64) -> Cluster {
        Cluster::known_at(Ports::default().peer, count)
    }

    /// Starts processes that know each other by another port than the one that they listen on.
    pub fn known_at(peer_port: u16, count: u64) -> Cluster {
        let mut cluster = Cluster {
            peer_port,
            ..Cluster::without_members(CLUSTER)
        };
        for number in 1..=count {
            cluster.add(number);
        }
        cluster
    }

    pub fn without_members(id: &'static str) -> Cluster {
        Cluster {
            id,
            dir: tempfile::tempdir().unwrap(),
            authority: Authority::new(id).unwrap(),
            members: Vec::new(),
            peer_port: Ports::default().peer,
        }
    }

    pub async fn serving(count: u64) -> Cluster {
        let cluster = Cluster::blank(count);
        cluster.initialize().await;
        cluster
    }

    /// Formats and initializes all members, and waits until they serve.
    pub async fn initialize(&self) {
        for index in 0..self.members.len() {
            self.format(index).await.unwrap();
        }
        for index in 0..self.members.len() {
            let request = v1::InitializeRequest {
                voters: self.founders(),
            };
            let founder = &mut self.admin(index).await;
            founder.initialize(request).await.unwrap();
        }
        for index in 0..self.members.len() {
            self.until(index, |status| status.ready).await;
        }
    }

    /// Starts one more process and returns its index.
    pub fn add(&mut self, number: u64) -> usize {
        self.add_member((1 << 32) + number)
    }

    /// Starts one more process under a full member id, which may be of a later incarnation.
    pub fn add_member(&mut self, id: u64) -> usize {
        self.add_member_with(id, &[])
    }

    pub fn add_member_with(&mut self, id: u64, more: &[String]) -> usize {
        let number = self.members.len() as u64 + 1;
        let (address, volume_uid) = (own_address(), format!("volume-{number}"));
        self.certify(id);
        let child = self.spawn(id, &volume_uid, number, address, more);
        self.members.push(Process {
            cluster_id: self.id,
            id,
            volume_uid,
            volume: number,
            address,
            child,
        });
        self.members.len() - 1
    }

    fn tls_dir(&self, id: u64) -> PathBuf {
        self.dir.path().join(format!("{id}-tls"))
    }

    fn certify(&self, id: u64) {
        let tls = self.tls_dir(id);
        self.authority.member(id).unwrap().write_to(&tls).unwrap();
        let client = self.authority.issue(vec![SERVER_NAME.into()]).unwrap();
        client.write_pair(&tls, CERTIFICATE_FILE, KEY_FILE).unwrap();
    }

    /// Returns the directory that has a subdirectory for each set of credentials and keys.
    pub fn credentials_dir(&self) -> PathBuf {
        self.dir.path().join("credentials")
    }

    pub fn data_dir(&self, index: usize) -> PathBuf {
        self.volume_dir(self.members[index].volume)
    }

    fn volume_dir(&self, volume: u64) -> PathBuf {
        self.dir.path().join(format!("m{volume}"))
    }

    pub fn output_path(&self, volume: u64) -> PathBuf {
        self.dir.path().join(format!("m{volume}.out"))
    }

    fn spawn(
        &self,
        id: u64,
        volume_uid: &str,
        volume: u64,
        address: Ipv4Addr,
        more: &[String],
    ) -> Child {
        fs::create_dir_all(self.volume_dir(volume)).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_taskstore"));
        command.args(self.arguments(id, volume_uid, volume, address));
        self.run(command.args(more), volume)
    }

    fn arguments(&self, id: u64, volume_uid: &str, volume: u64, at: Ipv4Addr) -> Vec<OsString> {
        let (address, incarnation) = (at.to_string(), (id >> 32).to_string());
        let (id_text, name) = (id.to_string(), self.name_at(at));
        let mut arguments: Vec<OsString> = vec!["member".into(), "--data-dir".into()];
        arguments.push(self.volume_dir(volume).into());
        arguments.push("--tls-dir".into());
        arguments.push(self.tls_dir(id).into());
        arguments.push("--backup-credentials-dir".into());
        arguments.push(self.credentials_dir().into());
        let rest = [
            ["--cluster-id", self.id],
            ["--incarnation", &incarnation],
            ["--member-id", &id_text],
            ["--volume-uid", volume_uid],
            ["--name", &name],
            ["--listen-ip", &address],
            ["--log-budget-bytes", "67108864"],
        ];
        arguments.extend(rest.as_flattened().iter().map(OsString::from));
        arguments
    }

    /// Runs the command and appends its output to the file of this volume.
    fn run(&self, command: &mut Command, volume: u64) -> Child {
        let log = self.output_path(volume);
        let log = File::options().create(true).append(true).open(log).unwrap();
        command
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap()
    }

    pub fn kill(&mut self, index: usize) {
        let child = &mut self.members[index].child;
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Asks the process to stop, with SIGTERM.
    pub fn terminate(&self, index: usize) {
        self.signal(index, "-TERM");
    }

    pub fn signal(&self, index: usize, signal: &str) {
        let pid = self.members[index].child.id().to_string();
        let sent = Command::new("kill").args([signal, &pid]).status();
        assert!(sent.unwrap().success());
    }

    pub fn start(&mut self, index: usize) {
        self.start_with(index, &[]);
    }

    pub fn start_with(&mut self, index: usize, more: &[String]) {
        let member = &self.members[index];
        let child = self.spawn(
            member.id,
            &member.volume_uid,
            member.volume,
            member.address,
            more,
        );
        self.members[index].child = child;
    }

    /// Starts the member with a binary that simulates the next version.
    pub fn start_next_version(&mut self, index: usize) {
        let program = env!("CARGO_BIN_EXE_taskstore-next-version");
        self.start_program(index, Path::new(program));
    }

    pub fn start_program(&mut self, index: usize, program: &Path) {
        let member = &self.members[index];
        let mut command = Command::new(program);
        let (id, volume) = (member.id, member.volume);
        command.args(self.arguments(id, &member.volume_uid, volume, member.address));
        self.members[index].child = self.run(&mut command, volume);
    }

    /// Runs `command` in place of the member's process. The command line of the member `id` follows the
    /// command's own arguments.
    pub fn start_within(&mut self, index: usize, id: u64, command: &mut Command) {
        self.certify(id);
        self.members[index].id = id;
        let member = &self.members[index];
        let (uid, volume) = (&member.volume_uid, member.volume);
        command
            .arg(env!("CARGO_BIN_EXE_taskstore"))
            .args(self.arguments(id, uid, volume, member.address));
        self.members[index].child = self.run(command, volume);
    }

    /// Starts another member, which takes over the volume of the member `from`.
    pub fn rewrite(&mut self, index: usize, from: u64, id: u64) {
        self.start_as(index, id, &[format!("--rewrite-from={from}")]);
    }

    /// Starts another member on the same volume.
    pub fn start_as(&mut self, index: usize, id: u64, more: &[String]) {
        self.certify(id);
        self.members[index].id = id;
        self.start_with(index, more);
    }

    pub async fn exit(&mut self, index: usize, limit: Duration) -> ExitStatus {
        let deadline = Instant::now() + limit;
        loop {
            if let Some(status) = self.members[index].child.try_wait().unwrap() {
                return status;
            }
            assert!(
                Instant::now() < deadline,
                "the process still runs\n{}",
                self.log_tails()
            );
            sleep(POLL_INTERVAL).await;
        }
    }

    pub fn founders(&self) -> Vec<v1::Member> {
        let founders = self.members.iter().map(|member| v1::Member {
            name: self.name_at(member.address),
            ..member.member()
        });
        founders.collect()
    }

    fn name_at(&self, address: Ipv4Addr) -> String {
        if self.peer_port == Ports::default().peer {
            return address.to_string();
        }
        format!("{address}:{}", self.peer_port)
    }

    pub async fn format(&self, index: usize) -> Result<(), tonic::Status> {
        let identity = Some(self.members[index].identity());
        self.admin(index)
            .await
            .format(v1::FormatRequest { identity })
            .await
            .map(drop)
    }
}

impl Process {
    pub fn member(&self) -> v1::Member {
        v1::Member {
            id: self.id,
            name: self.address.to_string(),
        }
    }

    pub fn admin_address(&self) -> String {
        format!("{}:{}", self.address, Ports::default().admin)
    }

    pub fn client_address(&self) -> String {
        format!("{}:{}", self.address, Ports::default().client)
    }

    pub fn identity(&self) -> v1::Identity {
        let volume_uid = self.volume_uid.clone();
        v1::Identity {
            cluster_id: self.cluster_id.into(),
            incarnation: (self.id >> 32) as u32,
            member_id: self.id,
            volume_uid,
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
