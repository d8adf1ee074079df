//! What TaskStoreNamespaces cost the operator, and that it can do without their CRD.

use super::declared::{apply, has_reason, manifest};
use crate::cluster::audit::Audit;
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store, active_operator, restarts};
use crate::cluster::{install, local, metrics};
use crate::tests::TestContext;
use crate::tests::recovery::velero::restored;
use anyhow::{Context, Result, ensure};
use crds::{Reason, TaskStoreNamespace};
use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use serde_json::{Map, Value, json};
use std::time::{Duration, Instant};

const RESOURCES: usize = 1_000;
const CRD: &str = "crd/taskstorenamespaces.taskstore.dev";
const CHECKS: &str = r#"taskstore_admin_requests_total{method="ApplyNamespace"}"#;
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Five queues and two schedules.
fn spec(store: &str) -> Value {
    let queue = json!({"maxConcurrency": 10, "retention": "2d", "maxAttempts": 5});
    let queues = Map::from_iter((0..5).map(|it| (format!("queue-{it}"), queue.clone())));
    let schedule = json!({"cron": "@yearly", "queue": "queue-0", "task": {"kind": "report", "json": {"full": true}}});
    json!({"cluster": {"name": store}, "queues": queues, "schedules": {"a": schedule, "b": schedule}})
}

pub async fn a_thousand_idle(test: TestContext) -> Result<()> {
    let store = test.ready_store("store", 1).await?;
    let api: Api<TaskStoreNamespace> = Api::namespaced(store.kube.clone(), &test.namespace);
    let start = Instant::now();
    let created = stream::iter(0..RESOURCES).map(|number| {
        let (api, object) = (
            api.clone(),
            manifest(&format!("team-{number}"), &spec(&store.name)),
        );
        async move {
            anyhow::Ok(
                api.create(&Default::default(), &serde_json::from_value(object)?)
                    .await?,
            )
        }
    });
    created.buffer_unordered(8).try_collect::<Vec<_>>().await?;
    loop {
        let all = api.list(&Default::default()).await?.items;
        let applied = all
            .iter()
            .filter(|it| has_reason(it, Reason::Applied))
            .count();
        if applied == RESOURCES {
            break;
        }
        ensure!(
            start.elapsed() < READY_TIMEOUT,
            "only {applied} are applied"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    test.measure_since("thousand_namespaces_applied_seconds", start);
    check_memory(&test, &store).await?;

    // The next leader starts from nothing but its caches, and each resource is checked again a minute later.
    let (audit, before) = (Audit::from_now()?, counters(&store).await?);
    restart_operator(&test).await?;
    let start = Instant::now();
    while counters(&store).await?.checks < before.checks + 2 * RESOURCES {
        ensure!(start.elapsed() < READY_TIMEOUT, "nothing checks for drift");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    ensure!(
        counters(&store).await?.writes == before.writes,
        "idle resources write to the store"
    );
    let mut requests = audit.of_namespace(install::NAMESPACE)?;
    requests.retain(|it| {
        ["taskstorenamespaces", "configmaps"].contains(&it.resource()) && it.has_changed_something()
    });
    ensure!(requests.is_empty(), "idle resources cause {requests:?}");
    check_memory(&test, &store).await
}

struct Counters {
    checks: usize,
    writes: usize,
}

async fn counters(store: &Store) -> Result<Counters> {
    let seen = metrics::of_member(store, &store.leader().await?).await?;
    let requests = seen
        .iter()
        .filter(|(name, _)| name.starts_with("taskstore_requests_total"));
    let writes: f64 = requests
        .filter(|(name, _)| !name.contains("\"get_"))
        .map(|it| it.1)
        .sum();
    ensure!(writes >= RESOURCES as f64, "the writes are not counted");
    Ok(Counters {
        checks: *seen.get(CHECKS).context("no checks")? as usize,
        writes: writes as usize,
    })
}

/// Compares the peak memory of the active operator with its limit.
async fn check_memory(test: &TestContext, store: &Store) -> Result<()> {
    let pods: Api<Pod> = Api::namespaced(store.kube.clone(), install::NAMESPACE);
    let pod = pods
        .get(active_operator(&store.kube, None).await?.pod())
        .await?;
    ensure!(restarts(&pod) == 0, "the operator has restarted");
    let resources = pod.spec.and_then(|mut it| it.containers.pop()?.resources);
    let limit = resources.and_then(|it| crds::quantity::units(it.limits?.get("memory")?));
    let peak = local::peak_memory(&pod.metadata.uid.unwrap_or_default())?;
    test.measure("thousand_namespaces_operator_peak_mib", (peak >> 20) as f64);
    ensure!(
        peak < limit.context("no limit")?,
        "{peak} bytes at the peak"
    );
    Ok(())
}

async fn restart_operator(test: &TestContext) -> Result<()> {
    let deployment = format!("deployment/{}", install::DEPLOYMENT);
    let selector = "--selector=app.kubernetes.io/name=taskstore-operator";
    for command in [
        ["delete", "pods", selector],
        ["rollout", "status", &deployment],
    ] {
        let common = ["--namespace", install::NAMESPACE, KUBECTL_TIMEOUT];
        test.cluster.kubectl(&[command, common].concat()).await?;
    }
    Ok(())
}

pub async fn crd_missing(test: TestContext) -> Result<()> {
    let crd = serde_json::from_str(&test.kubectl(&["get", CRD, "-o=json"]).await?)?;
    test.kubectl(&["delete", CRD]).await?;
    let without = async {
        restart_operator(&test).await?;
        test.ready_store("store", 3).await
    };
    let store = without.await;
    let create = ["apply", "--server-side", "--field-manager=helm", "-f", "-"];
    test.cluster
        .kubectl_feed(&create, &restored(&crd).to_string())
        .await?;
    test.await_crds(CRD).await?;
    apply(&test, &spec(&store?.name), Reason::Applied)
        .await
        .map(drop)
}
