//! Reads what a running operator uses, and the state of its clusters, from `/proc` and its metrics.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use kube::Client;
use tokio::process::Child;

use crate::control_plane::{ControlPlane, tail};
use crate::process::{Binary, Settings};

/// Clock ticks per second, the unit of CPU time in `/proc`.
const TICKS: f64 = 100.0;

pub struct Operator {
    process: Child,
    pid: u32,
    metrics: Client,
    pub log: PathBuf,
}

impl Operator {
    pub fn start(plane: &ControlPlane, binary: &Binary, name: &str) -> Result<Self> {
        let [port] = ports::reserve()?;
        let process = binary.start(&Settings {
            name,
            lease: name,
            kubeconfig: &plane.audited_kubeconfig,
            namespace: None,
            metrics_port: port,
        })?;
        let pid = process.id().context("it has ended at once")?;
        let metrics = kube::Config::new(format!("http://127.0.0.1:{port}").parse()?);
        Ok(Self {
            process,
            pid,
            metrics: Client::try_from(metrics)?,
            log: binary.log(name),
        })
    }

    pub async fn end(mut self) -> Result<()> {
        let ended = self.process.try_wait()?;
        ensure!(
            ended.is_none(),
            "the operator has ended by itself:\n{}",
            tail(&self.log)
        );
        Ok(self.process.kill().await?)
    }

    pub async fn metrics(&self) -> Result<Metrics> {
        let request = axum::http::Request::get("/metrics").body(Vec::new())?;
        Ok(Metrics(self.metrics.request_text(request).await?))
    }

    /// Returns a field of `/proc/PID/status`, such as `VmRSS`.
    pub fn memory_mib(&self, field: &str) -> Result<f64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid))?;
        let line = status.lines().find_map(|line| line.strip_prefix(field));
        let kib = line.and_then(|line| line.split_whitespace().nth(1));
        Ok(kib.with_context(|| format!("no {field}"))?.parse::<f64>()? / 1_024.0)
    }

    /// Resets `VmHWM`.
    pub fn reset_peak_memory(&self) -> Result<()> {
        Ok(std::fs::write(
            format!("/proc/{}/clear_refs", self.pid),
            "5",
        )?)
    }

    pub fn cpu_seconds(&self) -> Result<f64> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.pid))?;
        // The name of the process may contain spaces, so fields are counted behind it. User and system time
        // are the 14th and 15th field of the whole line.
        let (_, rest) = stat.rsplit_once(") ").context("no end of the name")?;
        let ticks = rest.split(' ').skip(11).take(2).map(str::parse::<f64>);
        Ok(ticks.sum::<Result<f64, _>>()? / TICKS)
    }
}

#[derive(Default)]
pub struct Metrics(String);

impl Metrics {
    pub fn reconciles(&self) -> f64 {
        self.sum("taskstore_operator_reconciles_total{")
    }

    pub fn clusters(&self, condition: &str, status: &str) -> usize {
        let labels = format!("condition=\"{condition}\",status=\"{status}\"");
        self.sum(&format!("taskstore_operator_clusters{{{labels}")) as usize
    }

    /// Adds up all series that begin with `start`.
    fn sum(&self, start: &str) -> f64 {
        let series = self.0.lines().filter(|line| line.starts_with(start));
        let values = series.filter_map(|line| line.rsplit_once(' ')?.1.parse::<f64>().ok());
        values.sum()
    }
}
