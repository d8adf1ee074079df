//! Measures one operator with many stores: while they are created, after a restart, at rest, under node churn and while
//! a zone is lost. A slow result is not a failure, but a store that does not heal is.
//!
//! Each store has three members, backups, log shipping and a TaskStoreNamespace. One more, the bystander, has a single
//! member outside the lost zone, and its spec is edited throughout.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use crds::conditions::is_true;
use crds::{ConditionType, TaskStoreBackup, TaskStoreCluster, TaskStoreNamespace, names};
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Namespace, Service};
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::runtime::wait::await_condition;
use kube::{Api, Client, ResourceExt};
use serde_json::{from_value, json};
use tokio::time::sleep;

use crate::control_plane::{ControlPlane, tail};
use crate::fleet::{self, CHURN_EVENTS, Group};
use crate::probes::{Metrics, Operator};
use crate::process::Binary;
use crate::site::Site;
use crate::stage::Stage;

/// A typical number for a team. They also share their nodes.
const CLUSTERS_PER_NAMESPACE: usize = 10;
/// The default of `spec.backup.keep.count`.
const BACKUPS: i64 = 14;
/// Caps the requests that this binary sends at the same time.
const AT_ONCE: usize = 32;
const LOOK_EVERY: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(1_800);
/// Rest and churn each last this long for every store. That makes a minute, the period of most routine work, at 1,000.
const WATCHED_PER_CLUSTER: Duration = Duration::from_millis(60);
const NODE_EVENT_EVERY: Duration = Duration::from_millis(200);
const BYSTANDER: &str = "bystander";

pub async fn measure(
    plane: &ControlPlane,
    stage: &Stage,
    binary: &Binary,
    clusters: usize,
) -> Result<()> {
    let client = &plane.client;
    let groups = Vec::from_iter((0..clusters.div_ceil(CLUSTERS_PER_NAMESPACE)).map(Group));
    for_each(&groups, |group| create_team(client, *group)).await?;
    let site = |number: usize| {
        let group = Group(number / CLUSTERS_PER_NAMESPACE);
        stage.add_to(group, &team(group), &format!("store-{number}"))
    };
    let sites = Vec::from_iter((0..clusters).map(site));
    for_each(&sites, |site| create_store(site)).await?;
    let bystander = stage.add_to(Group(0), &team(Group(0)), BYSTANDER);
    let cluster = json!({"metadata": {"name": BYSTANDER}, "spec": {"replicas": 1}});
    let (api, how) = (bystander.api::<TaskStoreCluster>(), PostParams::default());
    api.create(&how, &from_value(cluster)?).await?;

    let is_settled = |metrics: &Metrics| {
        metrics.clusters("Ready", "True") > clusters
            && metrics.clusters("Progressing", "False") > clusters
            && metrics.clusters("BackupReady", "True") == clusters
            && metrics.clusters("BackupVerified", "True") == clusters
            && sites.iter().all(|site| site.is_shipping())
    };
    println!(
        "one operator, {clusters} stores. Targets at 1000: a peak of 256 MiB, and an edit within 10 s"
    );
    println!("{COLUMNS}");
    let first = Operator::start(plane, binary, "first")?;
    let run = Run::of(plane, stage, &first);
    run.phase("creation", None, run.until(is_settled)).await?;
    first.end().await?;
    for_each(&sites, |site| add_older_backups(site)).await?;

    let operator = Operator::start(plane, binary, "second")?;
    let run = Run::of(plane, stage, &operator);
    run.phase("restart", None, run.until(is_settled)).await?;
    let watched = WATCHED_PER_CLUSTER * u32::try_from(clusters)?;
    let rest = || async {
        sleep(watched).await;
        Ok(())
    };
    // A new operator still has work after it has reconnected.
    run.phase("warm-up", None, rest()).await?;
    run.phase("rest", None, rest()).await?;
    let declared = Api::<TaskStoreNamespace>::all(client.clone());
    for it in declared.list(&ListParams::default()).await? {
        if !is_true(
            &it.status.unwrap_or_default().conditions,
            ConditionType::Ready,
        ) {
            bail!(
                "a TaskStoreNamespace in {:?} is not Ready",
                it.metadata.namespace
            );
        }
    }
    run.phase("node churn", Some(&bystander), churn(client, watched))
        .await?;
    let lose_zone = async {
        sites.iter().for_each(|site| site.lose_zone());
        for_each(&groups, |group| group.taint_lost_node(client)).await?;
        run.until(|metrics| is_settled(metrics) && sites.iter().all(|site| site.has_healed()))
            .await
    };
    run.phase("lost zone", Some(&bystander), lose_zone).await?;
    operator.end().await
}

/// `heap` is the anonymous part of `resident`. `cores` is the operator's CPU time per second. The next five are per
/// second too: `dials` are connections to members. `edit` is the longest delay of an edit, and `load` the machine's.
const COLUMNS: &str = "phase       seconds peak MiB resident   heap  cores reconciles  reads watches writes  dials edit s   load";

struct Run<'a> {
    plane: &'a ControlPlane,
    stage: &'a Stage,
    operator: &'a Operator,
}

impl<'a> Run<'a> {
    fn of(plane: &'a ControlPlane, stage: &'a Stage, operator: &'a Operator) -> Self {
        Self {
            plane,
            stage,
            operator,
        }
    }

    /// The operator does not respond right after its start.
    async fn metrics(&self) -> Metrics {
        self.operator.metrics().await.unwrap_or_default()
    }

    async fn until(&self, is_done: impl Fn(&Metrics) -> bool) -> Result<()> {
        while !is_done(&self.metrics().await) {
            sleep(LOOK_EVERY).await;
        }
        Ok(())
    }

    async fn totals(&self) -> Result<[f64; 6]> {
        let (cpu, reconciles) = (
            self.operator.cpu_seconds()?,
            self.metrics().await.reconciles(),
        );
        let requests = self.plane.audited_requests()?;
        let dials = self.stage.connections();
        let [reads, watches, writes, dials] =
            [requests.reads, requests.watches, requests.writes, dials].map(|count| count as f64);
        Ok([cpu, reconciles, reads, watches, writes, dials])
    }

    /// Prints one row of [`COLUMNS`] for the time that `work` takes.
    async fn phase(
        &self,
        name: &str,
        edited: Option<&Arc<Site>>,
        work: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        self.operator.reset_peak_memory()?;
        let (before, start) = (self.totals().await?, Instant::now());
        let work = tokio::time::timeout(TIMEOUT, work);
        let (mut work, mut longest) = (std::pin::pin!(work), None);
        let done = loop {
            let edit = async {
                sleep(LOOK_EVERY).await;
                match edited {
                    Some(site) => edit(site).await.map(Some),
                    None => Ok(None),
                }
            };
            let mut edit = std::pin::pin!(edit);
            tokio::select! {
                // The last edit may be the slowest.
                done = &mut work => {
                    longest = longest.max(edit.await?);
                    break done;
                }
                delay = &mut edit => longest = longest.max(delay?),
            }
        };
        done.with_context(|| format!("{name} has not ended:\n{}", tail(&self.operator.log)))??;
        let (seconds, after) = (start.elapsed().as_secs_f64(), self.totals().await?);
        let [cores, reconciles, reads, watches, writes, dials] =
            std::array::from_fn(|at| (after[at] - before[at]) / seconds);
        let [peak, resident, heap] =
            ["VmHWM", "VmRSS", "RssAnon"].map(|field| self.operator.memory_mib(field));
        let edit = longest.map_or("-".into(), |it| format!("{:.1}", it.as_secs_f64()));
        let load = std::fs::read_to_string("/proc/loadavg")?;
        println!(
            "{name:<11} {seconds:>7.0} {:>8.0} {:>8.0} {:>6.0} {cores:>6.2} {reconciles:>10.1} {reads:>6.1} \
             {watches:>7.1} {writes:>6.1} {dials:>6.1} {edit:>6} {:>6}",
            peak?,
            resident?,
            heap?,
            load.split(' ').next().unwrap_or_default(),
        );
        Ok(())
    }
}

async fn for_each<'a, T, F: Future<Output = Result<()>>>(
    items: &'a [T],
    act: impl Fn(&'a T) -> F,
) -> Result<()> {
    let done = stream::iter(items).map(act).buffer_unordered(AT_ONCE);
    done.try_collect().await
}

fn team(group: Group) -> String {
    format!("team-{}", group.0)
}

async fn create_team(client: &Client, group: Group) -> Result<()> {
    let namespace = from_value(json!({"metadata": {"name": team(group)}}))?;
    let namespaces = Api::<Namespace>::all(client.clone());
    namespaces
        .create(&PostParams::default(), &namespace)
        .await?;
    group.create_nodes(client).await
}

async fn create_store(site: &Site) -> Result<()> {
    let (metadata, how) = (json!({"name": site.name}), PostParams::default());
    let cluster = json!({"metadata": metadata, "spec": {
        "backup": {"destination": {"url": "s3://backups/taskstore"}, "jitter": "2h"},
        "replacement": {"after": "10s"},
    }});
    let clusters = site.api::<TaskStoreCluster>();
    clusters.create(&how, &from_value(cluster)?).await?;
    let declared = json!({"metadata": metadata, "spec": {
        "cluster": {"name": site.name},
        "queues": {
            "invoices": {"maxConcurrency": 10, "retention": "2d"},
            "mail": {"rateLimit": 100, "ratePeriod": "1m"},
        },
        "schedules": {"nightly": {"cron": "30 2 * * *", "queue": "invoices", "task": {"kind": "close-day"}}},
    }});
    let namespaces = site.api::<TaskStoreNamespace>();
    namespaces.create(&how, &from_value(declared)?).await?;
    Ok(())
}

/// Copies a store's first backup, as if it had been running for two weeks.
async fn add_older_backups(site: &Site) -> Result<()> {
    let (api, how) = (site.api::<TaskStoreBackup>(), PostParams::default());
    let all = api.list(&ListParams::default()).await?;
    let first = all.into_iter().find(|it| it.spec.cluster == site.name);
    let first = first.with_context(|| format!("{} has no backup", site.name))?;
    let copies = (1..BACKUPS).map(async |days| {
        let at = Timestamp::now() - SignedDuration::from_hours(24 * days);
        let name = names::scheduled_backup(&site.name, 1, at);
        let copy = TaskStoreBackup::new(&name, first.spec.clone());
        let mut copy = api.create(&how, &copy).await?;
        copy.status.clone_from(&first.status);
        api.replace_status(&name, &how, &copy).await
    });
    try_join_all(copies).await?;
    Ok(())
}

async fn churn(client: &Client, duration: Duration) -> Result<()> {
    let (start, mut ticks) = (
        Instant::now(),
        tokio::time::interval(NODE_EVENT_EVERY * CHURN_EVENTS),
    );
    while start.elapsed() < duration {
        ticks.tick().await;
        fleet::churn(client, "spot").await?;
    }
    Ok(())
}

/// Changes `spec.service`, and returns how long the Service takes to follow.
async fn edit(site: &Site) -> Result<Duration> {
    let (start, stamp) = (Instant::now(), Timestamp::now().to_string());
    let patch = Patch::Merge(json!({"spec": {"service": {"annotations": {"edited": stamp}}}}));
    let clusters = site.api::<TaskStoreCluster>();
    clusters
        .patch(&site.name, &PatchParams::default(), &patch)
        .await?;
    let follows = |service: Option<&Service>| {
        service.is_some_and(|it| it.annotations().get("edited") == Some(&stamp))
    };
    let followed = await_condition(site.api::<Service>(), &site.name, follows);
    let followed = tokio::time::timeout(TIMEOUT, followed).await;
    followed.context("the Service has not followed its spec")??;
    Ok(start.elapsed())
}
