//! A store with the queue `jobs`, and a directory in which an app records each start in `ID.started`.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster::{Cluster, Process, eventually};
use taskstore_api::{TaskStoreClient, v1};

pub const TASKSTORE: &str = env!("CARGO_BIN_EXE_taskstore");
pub const TIMEOUT: Duration = Duration::from_secs(60);

pub struct Fixture {
    pub cluster: Cluster,
    pub client: TaskStoreClient,
}

/// A task with one attempt, so that a wasted one dead-letters it.
pub fn task(id: &str, kind: &str) -> v1::NewTask {
    v1::NewTask {
        id: id.into(),
        kind: kind.into(),
        payload: "hello".into(),
        max_attempts: 1,
        ..Default::default()
    }
}

pub fn is_running(pid: i32) -> bool {
    host::os::processes()
        .unwrap()
        .iter()
        .any(|it| it.id.as_raw_pid() == pid)
}

impl Fixture {
    pub async fn start(members: u64) -> Result<Fixture> {
        let mut cluster = Cluster::new(TASKSTORE, tempfile::tempdir()?, "work")?;
        cluster.arguments = vec![format!(
            "--log-budget-bytes={}",
            limits::LOG_BUDGET_BYTES_MIN
        )];
        cluster.timeout = TIMEOUT;
        cluster.add_founders(members)?;
        cluster.bootstrap().await?;
        let client = TaskStoreClient::connect(&cluster.leader_first().await?)?;
        Ok(Fixture { cluster, client })
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.cluster.dir.path().join(name)
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    pub fn spawn(&self, command: &mut Command) -> Result<Process> {
        // Java decodes variables by the locale.
        command.current_dir(self.path("")).env("LC_ALL", "C.UTF-8");
        Process::spawn(command, &self.path("log"))
    }

    pub async fn work(&self, arguments: &[&str]) -> Result<Process> {
        self.work_under(&[], arguments).await
    }

    /// `wrapper` is a command such as `nohup`.
    pub async fn work_under(&self, wrapper: &[&str], arguments: &[&str]) -> Result<Process> {
        let words = [wrapper, &[TASKSTORE, "work", "jobs"], arguments].concat();
        let mut command = Command::new(words[0]);
        command.args(&words[1..]);
        self.spawn(command.envs(self.cluster.environment().await?))
    }

    pub async fn create(&self, task: v1::NewTask) -> Result<()> {
        let request = v1::CreateRequest {
            namespace: "default".into(),
            queue: "jobs".into(),
            task: Some(task),
        };
        Ok(self.client.call(request).await.map(drop)?)
    }

    pub async fn cancel(&self, id: &str) -> Result<()> {
        let mut cancel = Command::new(TASKSTORE);
        cancel
            .args(["task", "cancel", id])
            .envs(self.cluster.environment().await?);
        ensure!(self.spawn(&mut cancel)?.exit(TIMEOUT).await?.success());
        Ok(())
    }

    pub async fn until_task(
        &self,
        id: &str,
        holds: impl Fn(&v1::Task) -> bool,
    ) -> Result<v1::Task> {
        let request = v1::GetRequest {
            namespace: "default".into(),
            id: id.into(),
            view: v1::View::Full.into(),
            ..Default::default()
        };
        let read = async || {
            let task = self.client.call(request.clone()).await?;
            ensure!(holds(&task), "it is {:?}: {}", task.state(), task.error);
            Ok(task)
        };
        eventually(id, TIMEOUT, read)
            .await
            .with_context(|| self.log_tail())
    }

    pub async fn until_state(&self, id: &str, state: v1::TaskState) -> Result<v1::Task> {
        self.until_task(id, |task| task.state() == state).await
    }

    pub async fn until(&self, what: &str, holds: impl Fn() -> bool) -> Result<()> {
        let check = async || holds().then_some(()).with_context(|| self.log_tail());
        eventually(what, TIMEOUT, check).await
    }

    pub async fn until_logged(&self, text: &str, times: usize) -> Result<()> {
        self.until(text, || self.read("log").matches(text).count() >= times)
            .await
    }

    /// The process id of each start.
    pub fn starts(&self, id: &str) -> Vec<i32> {
        self.read(&format!("{id}.started"))
            .lines()
            .flat_map(str::parse)
            .collect()
    }

    pub async fn until_started(&self, id: &str) -> Result<i32> {
        self.until(id, || !self.starts(id).is_empty()).await?;
        Ok(self.starts(id)[0])
    }

    pub fn resume(&self, id: &str) -> Result<()> {
        Ok(fs::write(self.path(&format!("{id}.resume")), "")?)
    }

    fn log_tail(&self) -> String {
        let log = self.read("log");
        log[log.floor_char_boundary(log.len().saturating_sub(2_000))..].into()
    }
}
