//! Runs `taskstore dev`, with the binary that the first argument names.

use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use reqwest::Method;
use serde_json::{Value, json};

const ADDRESS: &str = "127.74.0.1";

pub struct DevStore {
    #[allow(dead_code, reason = "not every example measures CPU time")]
    pub pid: u32,
    http: reqwest::Client,
    _process: tokio::process::Child,
    _data: tempfile::TempDir,
}

impl DevStore {
    pub async fn start() -> Result<DevStore> {
        let binary = std::env::args()
            .nth(1)
            .context("pass the path of a taskstore binary")?;
        taskstore_api::tls::install_crypto_provider();
        let data = tempfile::tempdir_in("/var/tmp")?;
        let process = tokio::process::Command::new(binary)
            .args(["dev", "--listen-ip", ADDRESS, "--data-dir"])
            .arg(data.path())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        let store = DevStore {
            pid: process.id().context("the store has exited")?,
            http: reqwest::Client::builder().no_proxy().build()?,
            _process: process,
            _data: data,
        };
        let started = Instant::now();
        while let Err(error) = store.post("queues/ready/tasks", json!({})).await {
            ensure!(started.elapsed() < Duration::from_secs(30), error);
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(store)
    }

    pub async fn post(&self, path: &str, body: Value) -> Result<Value> {
        self.send(Method::POST, path, body).await
    }

    pub async fn send(&self, method: Method, path: &str, body: Value) -> Result<Value> {
        let url = format!("http://{ADDRESS}:7400/v1/namespaces/bench/{path}");
        let response = self
            .http
            .request(method, url)
            .body(body.to_string())
            .send()
            .await?;
        let (status, body) = (response.status(), response.text().await?);
        ensure!(status.is_success(), "{body}");
        Ok(serde_json::from_str(&body)?)
    }
}
