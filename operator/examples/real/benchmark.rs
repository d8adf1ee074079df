//! Measures the operator's resource usage with many clusters, and prints it next to the targets. A slow result is not a
//! failure.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use crds::cluster::TaskStoreClusterSpec;
use crds::conditions::get;
use crds::{ConditionType, TaskStoreCluster};
use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use tokio::process::Child;

use crate::control_plane::{ControlPlane, free_ports, tail};
use crate::process::{Binary, Settings};

/// A typical number for a team.
const CLUSTERS_PER_NAMESPACE: usize = 10;
/// Caps the requests that this binary sends at the same time.
const AT_ONCE: usize = 32;
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// All clusters count as settled after this long without a reconcile.
const REST: Duration = Duration::from_secs(3);
/// How long the writes and reconciles of an idle operator are counted.
const WATCHED: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(1_800);
/// How often each cluster is touched, which causes reconciles that find nothing to do.
const ROUNDS: usize = 5;
/// Clock ticks per second, the unit of CPU time in `/proc`.
const TICKS: f64 = 100.0;

pub async fn measure(plane: &ControlPlane, binary: &Binary, clusters: usize) -> Result<()> {
    let api: Api<TaskStoreCluster> = Api::all(plane.client.clone());
    let namespaces: Api<Namespace> = Api::all(plane.client.clone());
    for number in 0..clusters.div_ceil(CLUSTERS_PER_NAMESPACE) {
        let mut namespace = Namespace::default();
        namespace.metadata.name = Some(team(number));
        namespaces
            .create(&PostParams::default(), &namespace)
            .await?;
    }
    let create = |number: usize| {
        let spec = TaskStoreClusterSpec::default();
        let cluster = TaskStoreCluster::new(&format!("store-{number}"), spec);
        let namespace = team(number / CLUSTERS_PER_NAMESPACE);
        let api: Api<TaskStoreCluster> = Api::namespaced(plane.client.clone(), &namespace);
        async move { api.create(&PostParams::default(), &cluster).await.map(drop) }
    };
    let created = stream::iter((0..clusters).map(create)).buffer_unordered(AT_ONCE);
    created.try_collect::<()>().await?;

    let first = Operator::start(plane, binary, "first")?;
    let made = first.settle(&api, clusters).await?;
    first.end().await?;
    let operator = Operator::start(plane, binary, "second")?;
    let settled = operator.settle(&api, clusters).await?;

    let (writes, reconciles) = (writes(&plane.client).await?, operator.reconciles().await?);
    tokio::time::sleep(WATCHED).await;
    let writes = self::writes(&plane.client).await? - writes;
    let idle_reconciles = operator.reconciles().await? - reconciles;
    let resident = operator.resident_mib()?;

    let (reconciles, busy) = (operator.reconciles().await?, operator.cpu_seconds()?);
    for round in 0..ROUNDS {
        touch(&api, round).await?;
        operator.settle(&api, clusters).await?;
    }
    let reconciles = operator.reconciles().await? - reconciles;
    let per_second = reconciles / (operator.cpu_seconds()? - busy);
    let highest = operator.resident_mib()?;
    operator.end().await?;

    let seconds = WATCHED.as_secs();
    println!("one operator, {clusters} clusters of 3        measured   aim at 1000");
    println!(
        "all made, from nothing                  {:>8.1} s             -",
        made.as_secs_f64()
    );
    println!(
        "all settled after a cold start          {:>8.1} s        <= 30 s",
        settled.as_secs_f64()
    );
    println!("passes with nothing to do, one core     {per_second:>8.0} /s     >= 500 /s");
    println!("resident at rest                        {resident:>8.0} MiB   <= 128 MiB");
    println!("resident after those passes             {highest:>8.0} MiB   <= 128 MiB");
    println!("writes to the API in {seconds} s at rest        {writes:>8.0}             0");
    println!(
        "passes in {seconds} s at rest                   {idle_reconciles:>8.0}             0"
    );
    Ok(())
}

fn team(number: usize) -> String {
    format!("team-{number}")
}

async fn touch(api: &Api<TaskStoreCluster>, round: usize) -> Result<()> {
    let note = json!({ "metadata": { "annotations": { "round": round.to_string() } } });
    let clusters = api.list_metadata(&ListParams::default()).await?;
    let touch = |(namespace, name): (String, String)| {
        let api: Api<TaskStoreCluster> = Api::namespaced(api.clone().into_client(), &namespace);
        let note = &note;
        async move {
            let patch = Patch::Merge(note);
            api.patch_metadata(&name, &PatchParams::default(), &patch)
                .await
                .map(drop)
        }
    };
    let names = clusters.iter();
    let names = names.map(|found| (found.namespace().unwrap_or_default(), found.name_any()));
    Ok(stream::iter(names.map(touch))
        .buffer_unordered(AT_ONCE)
        .try_collect()
        .await?)
}

struct Operator {
    process: Child,
    pid: u32,
    port: u16,
    client: Client,
    log: std::path::PathBuf,
}

impl Operator {
    fn start(plane: &ControlPlane, binary: &Binary, name: &str) -> Result<Self> {
        let [port] = free_ports()?;
        let process = binary.start(&Settings {
            name,
            lease: name,
            kubeconfig: &plane.kubeconfig,
            namespace: None,
            metrics_port: port,
        })?;
        let pid = process.id().context("it has ended at once")?;
        let metrics = kube::Config::new(format!("http://127.0.0.1:{port}").parse()?);
        Ok(Self {
            process,
            pid,
            port,
            client: Client::try_from(metrics)?,
            log: binary.log(name),
        })
    }

    async fn end(mut self) -> Result<()> {
        let ended = self.process.try_wait()?;
        ensure!(
            ended.is_none(),
            "the operator has ended by itself:\n{}",
            tail(&self.log)
        );
        Ok(self.process.kill().await?)
    }

    /// Waits until every cluster is settled and no reconcile is made any more. Returns how long the last reconcile was
    /// after the call.
    async fn settle(&self, api: &Api<TaskStoreCluster>, clusters: usize) -> Result<Duration> {
        let start = Instant::now();
        let (mut last, mut reconciles) = (start, 0.0);
        while start.elapsed() < TIMEOUT {
            tokio::time::sleep(LOOK_EVERY).await;
            // The operator does not respond right after its start.
            let now = self.reconciles().await.unwrap_or(0.0);
            if now != reconciles {
                (last, reconciles) = (Instant::now(), now);
            } else if reconciles >= clusters as f64
                && last.elapsed() > REST
                && are_settled(api).await?
            {
                return Ok(last - start);
            }
        }
        anyhow::bail!("not all settled after {TIMEOUT:?}:\n{}", tail(&self.log))
    }

    async fn reconciles(&self) -> Result<f64> {
        let text = text(&self.client, "/metrics").await;
        let text = text.with_context(|| format!("metrics on port {}", self.port))?;
        Ok(sum(&text, "taskstore_operator_reconciles_total", |_| true))
    }

    fn resident_mib(&self) -> Result<f64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kib = line.and_then(|line| line.trim().strip_suffix(" kB"));
        Ok(kib.context("no VmRSS")?.parse::<f64>()? / 1_024.0)
    }

    fn cpu_seconds(&self) -> Result<f64> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.pid))?;
        // The name of the process may contain spaces, so fields are counted behind it. User and system time
        // are the 14th and 15th field of the whole line.
        let (_, rest) = stat.rsplit_once(") ").context("no end of the name")?;
        let ticks = rest.split(' ').skip(11).take(2).map(str::parse::<f64>);
        Ok(ticks.sum::<Result<f64, _>>()? / TICKS)
    }
}

async fn are_settled(api: &Api<TaskStoreCluster>) -> Result<bool> {
    let clusters = api.list(&ListParams::default()).await?;
    Ok(clusters.iter().all(|cluster| {
        let conditions = cluster.status.iter().flat_map(|status| &status.conditions);
        let conditions: Vec<_> = conditions.cloned().collect();
        let says = |kind, word: &str| get(&conditions, kind).is_some_and(|it| it.status == word);
        says(ConditionType::Ready, "True") && says(ConditionType::Progressing, "False")
    }))
}

/// Returns the number of all writes to the API server, except those to Leases, because each leader keeps
/// renewing its own.
async fn writes(client: &Client) -> Result<f64> {
    let text = text(client, "/metrics").await?;
    let verbs = ["POST", "PUT", "PATCH", "APPLY", "DELETE"];
    Ok(sum(&text, "apiserver_request_total", |labels| {
        verbs
            .iter()
            .any(|verb| labels.contains(&format!("verb=\"{verb}\"")))
            && !labels.contains("resource=\"leases\"")
    }))
}

async fn text(client: &Client, path: &str) -> Result<String> {
    let request = axum::http::Request::get(path).body(Vec::new())?;
    Ok(client.request_text(request).await?)
}

/// Adds up all series of a metric whose labels `counts` accepts.
fn sum(text: &str, metric: &str, counts: impl Fn(&str) -> bool) -> f64 {
    let series = text
        .lines()
        .filter_map(|line| line.strip_prefix(metric)?.strip_prefix('{'));
    let values = series.filter_map(|line| line.rsplit_once("} "));
    let values = values.filter(|(labels, _)| counts(labels));
    values
        .filter_map(|(_, value)| value.trim().parse::<f64>().ok())
        .sum()
}
