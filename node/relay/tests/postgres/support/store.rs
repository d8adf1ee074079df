//! A store with one member or three, and a client for it.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use cluster::{Bucket, Cluster, Dev};
use taskstore_api::{Endpoints, TaskStoreClient, v1};
use tempfile::TempDir;

use super::{TIMEOUT, stdout, temporary_dir};

const NAMESPACE: &str = "default";

pub struct Store {
    pub client: TaskStoreClient,
    /// The variables with which the CLI and the relay find the store.
    pub environment: Vec<(&'static str, String)>,
    dev: Option<Dev>,
}

pub fn taskstore() -> PathBuf {
    let binary = std::env::var_os("TASKSTORE");
    binary.expect("TASKSTORE names the binary").into()
}

/// Starts three members with TLS.
pub async fn cluster() -> (Store, Cluster) {
    let mut members = Cluster::new(taskstore(), temporary_dir(), "shop").unwrap();
    members.timeout = TIMEOUT;
    members.add_founders(3).unwrap();
    members.bootstrap().await.unwrap();
    let endpoints = members.leader_first().await.unwrap();
    let environment = members.environment().await.unwrap();
    (Store::new(&endpoints, environment, None), members)
}

impl Store {
    pub fn dev() -> Store {
        Store::dev_in(temporary_dir(), &[])
    }

    /// Restores the newest backup in `bucket`.
    pub fn restored(bucket: &Bucket) -> Store {
        let (dir, mut restore) = (temporary_dir(), Command::new(taskstore()));
        restore.args(["restore", "--data-dir=data", "--url", &bucket.url()]);
        stdout(restore.current_dir(&dir));
        Store::dev_in(dir, &[])
    }

    /// Enables authorization. The rules can name the token `relay`, which is in the file `tokens/relay`.
    pub fn with_rules(rules: &str) -> Store {
        let dir = temporary_dir();
        fs::create_dir(dir.path().join("tokens")).unwrap();
        fs::write(dir.path().join("tokens/relay"), "t".repeat(32)).unwrap();
        let access = format!("{{tokensSecretName: tokens, rules: {rules}}}");
        let file = dir.path().join("access.yaml");
        fs::write(&file, access).unwrap();
        Store::dev_in(dir, &["--access", file.to_str().unwrap()])
    }

    fn dev_in(dir: TempDir, arguments: &[&str]) -> Store {
        let dev = Dev::start(taskstore(), dir, arguments).unwrap();
        let environment = vec![("TASKSTORE_ENDPOINTS", dev.address())];
        Store::new(&dev.endpoints(), environment, Some(dev))
    }

    fn new(
        endpoints: &Endpoints,
        environment: Vec<(&'static str, String)>,
        dev: Option<Dev>,
    ) -> Store {
        let client = TaskStoreClient::connect(endpoints).unwrap();
        Store {
            client: client.with_deadline(TIMEOUT),
            environment,
            dev,
        }
    }

    pub fn dir(&self) -> &Path {
        self.dev.as_ref().expect("the store is `dev`").dir.path()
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

    /// Returns the payloads of the available tasks, which must be numbers, in ascending order.
    pub async fn payloads(&self, queue: &str) -> Vec<u64> {
        let mut tasks = self.tasks(queue).await;
        tasks.retain(|task| task.state() == v1::TaskState::Available);
        let number = |task: &v1::Task| serde_json::from_slice(&task.payload).unwrap();
        let mut payloads: Vec<u64> = tasks.iter().map(number).collect();
        payloads.sort_unstable();
        payloads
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
            settings: Some(v1::QueueSettings {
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
            max_tasks: 500,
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
            ..Default::default()
        };
        if !request.ids.is_empty() {
            self.client.call(request).await.unwrap();
        }
    }
}
