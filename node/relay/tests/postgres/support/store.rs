//! A store with one member or three, and a client for it.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use bench::cluster::LocalCluster;
use clap::{Args, FromArgMatches};
use raft::loopback::own_address;
use taskstore_api::{Endpoints, Pem, TaskStoreClient, Trust, v1};
use tempfile::TempDir;

use super::{Process, TIMEOUT, stdout, temporary_dir};

const NAMESPACE: &str = "default";

pub struct Store {
    pub client: TaskStoreClient,
    /// The variables with which the CLI and the relay find the store.
    pub environment: Vec<(&'static str, OsString)>,
    _member: Option<Process>,
    dir: TempDir,
}

pub fn taskstore() -> PathBuf {
    let binary = std::env::var_os("TASKSTORE");
    binary.expect("TASKSTORE names the binary").into()
}

/// Starts three members with TLS. Drop them before the `Store`, which owns their directory.
pub async fn cluster() -> (Store, LocalCluster) {
    let dir = temporary_dir();
    let command = bench::Options::augment_args(clap::Command::new("bench"));
    let matches = command.get_matches_from([Path::new("bench"), Path::new("--dir"), dir.path()]);
    let options = bench::Options::from_arg_matches(&matches).unwrap();
    let members = LocalCluster::start_with(taskstore(), &options)
        .await
        .unwrap();
    let endpoints = members.endpoints().await.unwrap();
    (Store::new(&endpoints, None, dir), members)
}

impl Store {
    pub fn dev() -> Store {
        Store::dev_in(temporary_dir(), &[])
    }

    /// Restores the newest backup in `bucket`.
    pub fn restored(bucket: &Path) -> Store {
        let (dir, url) = (temporary_dir(), format!("file://{}", bucket.display()));
        let mut restore = Command::new(taskstore());
        stdout(restore.current_dir(&dir).args(["restore", "--url", &url]));
        Store::dev_in(dir, &[])
    }

    /// Enables authorization. The rules can name the token `relay`, which is in the file `tokens/relay`.
    pub fn with_rules(rules: &str) -> Store {
        let dir = temporary_dir();
        fs::create_dir(dir.path().join("tokens")).unwrap();
        fs::write(dir.path().join("tokens/relay"), "t".repeat(32)).unwrap();
        let access = format!("{{tokensSecretName: tokens, rules: {rules}}}");
        fs::write(dir.path().join("access.yaml"), access).unwrap();
        Store::dev_in(dir, &["--access=access.yaml"])
    }

    fn dev_in(dir: TempDir, arguments: &[&str]) -> Store {
        let (mut dev, address) = (Command::new(taskstore()), own_address());
        dev.args(["dev", &format!("--listen-ip={address}")]);
        dev.args(arguments).current_dir(&dir);
        let member = dev.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let endpoints = Endpoints {
            addresses: vec![format!("{address}:7400")],
            trust: Trust::Plain,
        };
        Store::new(&endpoints, Some(Process(member.unwrap())), dir)
    }

    fn new(endpoints: &Endpoints, member: Option<Process>, dir: TempDir) -> Store {
        let mut environment = vec![("TASKSTORE_ENDPOINTS", endpoints.addresses.join(",").into())];
        if let Trust::Tls {
            ca: Pem::Text(ca),
            server_name: Some(name),
            ..
        } = &endpoints.trust
        {
            let file = dir.path().join("ca.crt");
            fs::write(&file, ca).unwrap();
            environment.push(("TASKSTORE_CA_FILE", file.into()));
            environment.push(("TASKSTORE_SERVER_NAME", name.into()));
        }
        let client = TaskStoreClient::connect(endpoints).unwrap();
        Store {
            client: client.with_deadline(TIMEOUT),
            environment,
            _member: member,
            dir,
        }
    }

    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub async fn tasks(&self, queue: &str) -> Vec<v1::Task> {
        let request = v1::ListRequest {
            namespace: NAMESPACE.into(),
            queue: queue.into(),
            page_size: 1_000,
            view: v1::View::Full.into(),
            ..Default::default()
        };
        let mut tasks = Vec::new();
        let pages = self.client.pages(request, |page| tasks.extend(page.tasks));
        pages.await.unwrap();
        tasks
    }

    pub async fn ids(&self, queue: &str) -> BTreeSet<String> {
        let tasks = self.tasks(queue).await;
        tasks.into_iter().map(|task| task.id).collect()
    }

    pub async fn created_total(&self, queue: &str) -> usize {
        let request = v1::QueueStatsRequest {
            namespace: NAMESPACE.into(),
            queue: queue.into(),
            min_revision: None,
        };
        self.client.call(request).await.unwrap().created_total as usize
    }

    pub async fn limit_length(&self, queue: &str, max_length: u64) {
        let request = v1::SetQueueRequest {
            namespace: NAMESPACE.into(),
            queue: queue.into(),
            rules: Some(v1::QueueRules {
                max_length,
                ..Default::default()
            }),
        };
        self.client.call(request).await.unwrap();
    }

    /// Waits briefly for tasks, and returns their ids in order.
    pub async fn claim(&self, queue: &str) -> Vec<String> {
        let request = v1::ClaimRequest {
            namespace: NAMESPACE.into(),
            queues: vec![queue.into()],
            tasks_max: 500,
            lease_ms: 3_600_000,
            wait_ms: 1_000,
            ..Default::default()
        };
        let tasks = self.client.claim(request).await.unwrap().tasks;
        tasks.into_iter().map(|it| it.task.unwrap().id).collect()
    }

    /// Removes every trace of these tasks, as retention does.
    pub async fn delete(&self, ids: impl IntoIterator<Item = String>) {
        let request = v1::ActRequest {
            namespace: NAMESPACE.into(),
            ids: ids.into_iter().collect(),
            action: v1::Action::Delete.into(),
            filter: None,
        };
        if !request.ids.is_empty() {
            self.client.call(request).await.unwrap();
        }
    }
}
