//! A client in another language, through its driver of the conformance suite.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use cluster::Cluster;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdout, Command};

pub struct Driver {
    pub language: String,
    process: Child,
    output: BufReader<ChildStdout>,
}

impl Driver {
    /// Starts the command in each `TASKSTORE_DRIVER_*` variable, connected to the leader.
    pub async fn start_all(cluster: &Cluster) -> Result<Vec<Driver>> {
        let mut drivers = Vec::new();
        for (name, command) in std::env::vars() {
            let Some(language) = name.strip_prefix("TASKSTORE_DRIVER_") else {
                continue;
            };
            let mut process = Command::new("sh")
                .args(["-c", &format!("exec {command}")])
                .envs(cluster.environment().await?)
                .envs([
                    ("TASKSTORE_NAMESPACE", "bench"),
                    ("DRIVER_DEADLINE_MS", "30000"),
                ])
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::null())
                .kill_on_drop(true)
                .spawn()?;
            let output = BufReader::new(process.stdout.take().context("no stdout")?);
            let mut driver = Driver {
                language: language.to_lowercase(),
                process,
                output,
            };
            driver.create().await.context(command)?;
            drivers.push(driver);
        }
        Ok(drivers)
    }

    pub async fn create(&mut self) -> Result<()> {
        let command = json!({"n": 1, "call": "create", "queue": "small", "payload": {"json": "1"}});
        let input = self.process.stdin.as_mut().context("no stdin")?;
        input.write_all(format!("{command}\n").as_bytes()).await?;
        let mut line = String::new();
        self.output.read_line(&mut line).await?;
        ensure!(
            serde_json::from_str::<Value>(&line)?["error"].is_null(),
            line
        );
        Ok(())
    }
}
