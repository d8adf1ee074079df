//! KEDA takes an app in sidecar mode from 3 pods to 10 and back, while a member's pod is killed.

use super::manual::example;
use super::repository::Repository;
use super::{argo_cd, keda};
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store};
use crate::progress::say;
use crate::release::images;
use crate::tests::TestContext;
use crate::tests::support::mailer::{self, Backlog, member_containers};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const APPLICATION: &str = "application/app";
const MEMBERS: i32 = 3;
const PODS_MAX: i32 = 10;
/// Enough for `PODS_MAX` even after the members' apps have worked on them for a minute.
const TASKS: u64 = 400;
const SHOW_EVERY: Duration = Duration::from_secs(5);

/// `cargo demo --app-pods`.
pub async fn demo(test: TestContext) -> Result<()> {
    keda::with_cleanup(&test, async |controllers| {
        keda::start(&test, controllers).await?;
        test.apply_all(&objects(&test).await?).await?;
        follow_backlog(&test).await
    })
    .await
}

pub async fn deployed_by_argo_cd(test: TestContext) -> Result<()> {
    keda::with_cleanup(&test, async |controllers| {
        keda::start(&test, controllers).await?;
        argo_cd::start(controllers).await?;
        let (home, repository) = (&controllers.home, Repository::new(controllers.dir()).await?);
        let revision = repository
            .commit(&test.namespace, &objects(&test).await?)
            .await?;
        home.apply_all(&[argo_cd::application(&test, &repository, "app")?])
            .await?;
        let is_healthy = |status: &Value| argo_cd::is_healthy(status, &revision);
        let outcome = async {
            home.await_status(APPLICATION, READY_TIMEOUT, is_healthy)
                .await?;
            let drift = async {
                let synced = home.get(APPLICATION).await?["status"]["operationState"].take();
                loop {
                    let status = &home.get(APPLICATION).await?["status"];
                    let is_synced =
                        status["sync"]["status"] == "Synced" && status["operationState"] == synced;
                    ensure!(is_synced, "Argo CD sees drift: {status}");
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            };
            tokio::select! {
                done = follow_backlog(&test) => done?,
                drift = drift => return drift,
            }
            home.await_status(APPLICATION, READY_TIMEOUT, is_healthy)
                .await
        };
        let outcome = outcome.await;
        outcome.and(
            home.kubectl(&["delete", APPLICATION, KUBECTL_TIMEOUT])
                .await
                .map(drop),
        )
    })
    .await
}

async fn objects(test: &TestContext) -> Result<[Value; 3]> {
    let mut scaled = example(test, "autoscalers/keda.yaml", "sidecar.md")?;
    scaled["spec"]["maxReplicaCount"] = json!(PODS_MAX);
    // By default, the HPA follows its highest recommendation of the last five minutes.
    scaled["spec"]["advanced"]["horizontalPodAutoscalerConfig"]["behavior"] =
        json!({"scaleDown": {"stabilizationWindowSeconds": 0}});
    Ok([
        example(test, "autoscalers/keda-authentication.yaml", "sidecar.md")?,
        mailer::cluster(&images::product().await?.node.reference),
        scaled,
    ])
}

async fn follow_backlog(test: &TestContext) -> Result<()> {
    let store = test.store(mailer::NAME).await?;
    store.rolled_out(MEMBERS, READY_TIMEOUT).await?;
    let (mut backlog, mut members) = (
        Backlog::open(&store).await?,
        member_containers(&store).await?,
    );
    let (queue, start) = (backlog.queue.clone(), Instant::now());
    let scenario = async {
        backlog.add(TASKS).await?;
        let is_growing = |it: &crds::TaskStoreCluster| it.spec.replicas > MEMBERS;
        store
            .until("KEDA scales up", READY_TIMEOUT, is_growing)
            .await?;
        let killed = store.leader().await?;
        say(&format!("kill the leader's pod {killed}"));
        store.kill(&killed).await?;
        store.ready(PODS_MAX, READY_TIMEOUT).await?;
        backlog.await_working(PODS_MAX.try_into()?).await?;
        test.measure_since("app_pods_backlog_to_10_pods_seconds", start);
        store.ready(MEMBERS, 2 * READY_TIMEOUT).await?;
        anyhow::Ok((killed, backlog.finish().await?))
    };
    let (killed, tasks) = tokio::select! {
        done = scenario => done?,
        error = show(&store, &queue, start) => return error,
    };
    let mut now = member_containers(&store).await?;
    ensure!(
        now.remove(&killed) != members.remove(&killed),
        "{killed} survived"
    );
    ensure!(
        now == members && now.len() == 2,
        "the other members went from {members:?} to {now:?}"
    );
    say(&format!("tasks={tasks} lost=0 other_restarts=0"));
    Ok(())
}

/// Returns only with an error.
async fn show(store: &Store, queue: &load::queue::Queue, start: Instant) -> Result<()> {
    loop {
        let (status, stats) = (
            store.get().await?.status.unwrap_or_default(),
            queue.stats().await?,
        );
        let voters = status.membership.map_or(0, |it| it.voters.len());
        ensure!(voters == MEMBERS as usize, "there are {voters} voters");
        say(&format!(
            "{:>4} s {:>4} waiting {:>3} running  {:>2} pods Ready, {voters} voters",
            start.elapsed().as_secs(),
            stats.available,
            stats.running,
            status.ready_replicas,
        ));
        tokio::time::sleep(SHOW_EVERY).await;
    }
}
