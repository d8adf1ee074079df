//! A real Prometheus scrapes a store and the operator. The dashboards have data, and faults fire their alerts.

mod prometheus;

use self::prometheus::{Prometheus, items};
use crate::cluster::bucket;
use crate::cluster::local::{Frozen, FrozenVolume};
use crate::cluster::store::{READY_TIMEOUT, Store, has_reason};
use crate::progress::say;
use crate::tests::TestContext;
use crate::tests::failover::disk::volume;
use crate::tests::support::fixtures::on_class;
use crate::tests::support::load::Load;
use crate::tests::support::poll::poll;
use anyhow::{Context, Result, ensure};
use crds::{ConditionType, Reason};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;
use taskstore_api::v1;

const ALERT_TIMEOUT: Duration = Duration::from_mins(5);

pub async fn alerts_and_dashboards(test: TestContext) -> Result<()> {
    crate::host::ensure_packages(&[("curl", "curl")]).await?;
    let store = healthy_store(&test).await?;
    let prometheus = Prometheus::start(&test).await?;
    let load = Load::start(&store, "load").await?;
    await_series(
        &prometheus,
        "count(count_over_time(taskstore_ready[5m]) >= 8) == 3",
    )
    .await?;
    await_series(
        &prometheus,
        "rate(taskstore_queue_run_seconds_count[1m]) > 0",
    )
    .await?;
    // These include pending alerts.
    for query in ["max_over_time(ALERTS[20s])", "up == 0"] {
        let found = prometheus.query(query).await?;
        ensure!(found.is_empty(), "a healthy store has {found:?}");
    }
    let mut empty = without_data(&prometheus, &store, &prometheus.dashboard_queries).await?;
    load.finish().await?;

    let fires = async |alert: &str, label: &str| {
        let of_store = format!(
            "namespace='{}',taskstore_dev_cluster='{}'",
            store.namespace, store.name
        );
        await_series(
            &prometheus,
            &format!("ALERTS{{alertstate='firing',alertname='{alert}',{of_store},{label}}}"),
        )
        .await?;
        say(&format!("{alert} fires"));
        anyhow::Ok(())
    };
    let leader = store.leader().await?;
    let members = store.get().await?.status.context("no status")?.members;
    let sick = members
        .iter()
        .find(|it| it.pod != leader)
        .context("no follower")?;
    let stalled = FrozenVolume::freeze(volume(&store, sick).await?)?;
    let unattended = v1::CreateRequest {
        namespace: "default".into(),
        queue: "unattended".into(),
        task: Some(v1::NewTask::default()),
    };
    store.client().await?.create(unattended).await?;
    store
        .patch(r#"{"backup": {"destination": {"url": "s3://no-such-bucket/store"}}}"#)
        .await?;
    fires("TaskStoreNoWorker", "queue='unattended'").await?;
    fires("TaskStoreDiskStalled", &format!("pod='{}'", sick.pod)).await?;
    fires("TaskStoreBackupNotReady", "").await?;
    let mut all_stalled = vec![stalled];
    for other in members.iter().filter(|it| it.id != sick.id) {
        all_stalled.push(FrozenVolume::freeze(volume(&store, other).await?)?);
    }
    let pages = "severity='critical',reason='CannotCommit'";
    fires("TaskStoreNotReady", pages).await?;
    drop(all_stalled);
    store.healed(3, READY_TIMEOUT).await?;
    // Only a leader declares the metrics of queues.
    let names = check_names(&prometheus).await;

    // A kubelet would restart a frozen member.
    let mut frozen = Vec::new();
    for pod in store.pods().await?.into_iter().take(2) {
        let node = pod
            .spec
            .and_then(|spec| spec.node_name)
            .context("no node")?;
        frozen.push(Frozen::kubelet(crate::cluster::local::node(&node)?)?);
        frozen.push(Frozen::pod(&pod.metadata.uid.context("no UID")?)?);
    }
    fires("TaskStoreQuorumLost", "").await?;
    names?;
    empty = without_data(&prometheus, &store, &empty).await?;
    ensure!(empty.is_empty(), "these panels never had data: {empty:#?}");
    for group in items(&prometheus.get("rules", "type=alert").await?["groups"]) {
        let failed = items(&group["rules"])
            .iter()
            .find(|rule| rule["health"] != "ok");
        ensure!(failed.is_none(), "{failed:?}");
    }
    Ok(std::fs::remove_dir_all(
        bucket::dir().join(&test.namespace),
    )?)
}

async fn healthy_store(test: &TestContext) -> Result<Store> {
    bucket::make().await?;
    bucket::secret(&test.cluster, &test.namespace).await?;
    let backup = json!({"destination": {
        "url": bucket::url(&test.namespace), "endpoint": bucket::endpoint(), "pathStyle": true,
        "caBundle": bucket::ca_pem()?, "credentials": {"name": bucket::SECRET},
    }});
    test.apply(&format!(
        "{}  backup: {backup}\n",
        on_class("store", 3, "local-sized-fixed")
    ))
    .await?;
    let store = test.store("store").await?;
    store.ready(3, READY_TIMEOUT).await?;
    store
        .until("a restore test passes", READY_TIMEOUT, |it| {
            has_reason(it, ConditionType::BackupVerified, Reason::DrillPassed)
        })
        .await?;
    Ok(store)
}

async fn await_series(prometheus: &Prometheus, query: &str) -> Result<()> {
    poll(query, ALERT_TIMEOUT, || async {
        ensure!(
            !prometheus.query(query).await?.is_empty(),
            "found only {}",
            json!(prometheus.query("ALERTS or up").await?)
        );
        Ok(())
    })
    .await
}

async fn without_data(
    prometheus: &Prometheus,
    store: &Store,
    queries: &[String],
) -> Result<Vec<String>> {
    let mut empty = Vec::new();
    for query in queries {
        let query = query
            .replace("$namespace", &store.namespace)
            .replace("$store", &store.name);
        let series = prometheus.query(&query).await?;
        if series.iter().all(|it| it["value"][1] == "NaN") {
            empty.push(query);
        }
    }
    Ok(empty)
}

/// A metric exists if Prometheus has a series of it, or a target declares it. No relay runs here.
async fn check_names(prometheus: &Prometheus) -> Result<()> {
    let stored = prometheus.get("label/__name__/values", "start=0").await?;
    let declared = prometheus.get("metadata", "limit=-1").await?;
    let queries = prometheus
        .alert_queries
        .iter()
        .chain(&prometheus.dashboard_queries);
    let words = queries
        .flat_map(|it| it.split(|letter: char| letter != '_' && !letter.is_ascii_alphanumeric()));
    let mut names = BTreeSet::from_iter(
        words.filter(|it| it.starts_with("taskstore_") && *it != "taskstore_dev_cluster"),
    );
    ensure!(names.len() > 30, "the queries name only {names:?}");
    names.retain(|name| {
        let is_gauge = declared[name][0]["type"] == "gauge";
        !(is_gauge
            || items(&stored).contains(&json!(name))
            || name.starts_with("taskstore_outbox_"))
    });
    ensure!(names.is_empty(), "these metrics do not exist: {names:?}");
    Ok(())
}
