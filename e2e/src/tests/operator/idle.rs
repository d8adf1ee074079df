//! An unchanged cluster puts no load on the API server. The operator only renews its Lease and watches, checks Secrets
//! every ten minutes, and updates the restore window once a minute. After an operator failover, the new one reads more
//! but writes nothing else.

use crate::cluster::audit::{Audit, Request};
use crate::cluster::store::{READY_TIMEOUT, Store, active_operator};
use crate::cluster::{bucket, install};
use crate::tests::TestContext;
use crate::tests::backup::restore::{await_restore_test, destination};
use crate::tests::support::fixtures::small;
use crate::tests::support::load::Load;
use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{Api, DeleteParams};
use kube::runtime::wait::await_condition;
use std::time::{Duration, Instant};

const CLUSTERS: [&str; 3] = ["one", "two", "three"];
const SECRET_CHECK_MINUTES: f64 = 10.0;
/// Requests per check of a cluster's Secrets: the Secrets and ConfigMap of three members, the accepted spec, and the
/// cluster before each kind of action.
const REQUESTS_PER_CHECK_MAX: usize = 12;
/// A new operator reconciles everything immediately, so any spurious write would happen within this time.
const FAILOVER_OBSERVATION: Duration = Duration::from_secs(10);

pub async fn api_load(test: TestContext) -> Result<()> {
    let mut stores = Vec::new();
    for name in CLUSTERS {
        test.apply(&small(name, 3)).await?;
        stores.push(test.store(name).await?);
    }
    let mut loads = Vec::new();
    for store in &stores {
        store.healed(3, READY_TIMEOUT).await?;
        loads.push(Load::start(store, "load").await?);
    }
    for (store, load) in stores.iter().zip(&loads) {
        load.await_creates(100).await?;
        store.healed(3, READY_TIMEOUT).await?;
    }
    enable_backups(&test, &stores[0]).await?;
    let audit = Audit::from_now()?;
    tokio::time::sleep(test.idle_time).await;
    let audited = audit.of_namespace(install::NAMESPACE)?;
    for load in loads {
        load.await_creates(50).await?;
        load.finish().await?;
    }

    let (leases, others): (Vec<Request>, Vec<Request>) = audited
        .into_iter()
        .filter(|request| request.verb != "watch")
        .partition(|request| request.resource() == "leases");
    ensure!(
        !leases.is_empty(),
        "the audit log does not even show the operator's Lease, so it recorded nothing"
    );
    let minutes = test.idle_time.as_secs_f64() / 60.0;
    let status_path = format!("/taskstoreclusters/{}/status", stores[0].name);
    let (window_updates, others): (Vec<Request>, Vec<Request>) = others
        .into_iter()
        .partition(|request| request.verb == "update" && request.uri.ends_with(&status_path));
    ensure!(
        (1..=minutes.ceil() as usize + 1).contains(&window_updates.len()),
        "in {minutes} minutes the operator noted {} times how far the log is shipped",
        window_updates.len()
    );
    let (secret_checks, others): (Vec<Request>, Vec<Request>) =
        others.into_iter().partition(Request::is_secret_check);
    let readings = CLUSTERS.len() * (minutes / SECRET_CHECK_MINUTES + 1.0) as usize;
    ensure!(
        secret_checks.len() <= readings * REQUESTS_PER_CHECK_MAX,
        "in {minutes} minutes the operator asked {} times for Secrets",
        secret_checks.len()
    );
    test.measure("lease_requests_a_minute", leases.len() as f64 / minutes);
    test.measure("other_requests_a_minute", others.len() as f64 / minutes);
    let unexpected: Vec<String> = others.iter().map(Request::to_string).collect();
    ensure!(
        unexpected.is_empty(),
        "in {minutes} minutes of load the operator asked for:\n{}",
        unexpected.join("\n")
    );
    check_no_writes_after_failover(&test, &stores[0].kube, &status_path).await
}

/// Enables backups, and waits for the first backup and restore test. After that, only the log is shipped.
async fn enable_backups(test: &TestContext, store: &Store) -> Result<()> {
    bucket::make().await?;
    bucket::secret(&test.cluster, &test.namespace).await?;
    let policy = format!(
        "{{\"backup\": {{\"destination\": {}, \"whenRecreated\": \"Restore\"}}}}",
        destination(test)?
    );
    store.patch(&policy).await?;
    await_restore_test(store).await?;
    store.healed(3, READY_TIMEOUT).await?;
    // Setting the destination has replaced the pods. The budget opens again only after the status reports the end of
    // that rollout.
    let budgets = Api::namespaced(store.kube.clone(), &store.namespace);
    let name = crds::names::disruption_budget(&store.name);
    let is_open = |budget: Option<&PodDisruptionBudget>| {
        let status = budget.and_then(|budget| budget.status.as_ref());
        status.is_some_and(|status| status.disruptions_allowed > Some(0))
    };
    tokio::time::timeout(READY_TIMEOUT, await_condition(budgets, &name, is_open)).await??;
    Ok(())
}

async fn check_no_writes_after_failover(
    test: &TestContext,
    kube: &kube::Client,
    status_path: &str,
) -> Result<()> {
    let audit = Audit::from_now()?;
    let active = active_operator(kube, None).await?;
    let pods: Api<Pod> = Api::namespaced(kube.clone(), install::NAMESPACE);
    let begun = Instant::now();
    pods.delete(active.pod(), &DeleteParams::default()).await?;
    active_operator(kube, Some(&active)).await?;
    test.measure_since("operator_hand_over_seconds", begun);
    tokio::time::sleep(FAILOVER_OBSERVATION).await;
    let audited = audit.of_namespace(install::NAMESPACE)?;
    let of_stores = |request: &&Request| !["leases", "events"].contains(&request.resource());
    let (reads, writes): (Vec<&Request>, Vec<&Request>) = audited
        .iter()
        .filter(of_stores)
        .partition(|request| ["get", "list", "watch"].contains(&request.verb.as_str()));
    ensure!(
        reads.iter().any(|read| read.resource() == "secrets"),
        "the next operator has not looked at any store"
    );
    let (window_updates, writes): (Vec<&Request>, Vec<&Request>) = writes
        .into_iter()
        .partition(|write| write.verb == "update" && write.uri.ends_with(status_path));
    ensure!(
        window_updates.len() <= 2,
        "the next operator noted {} times how far the log is shipped",
        window_updates.len()
    );
    let unexpected: Vec<String> = writes.iter().map(|write| write.to_string()).collect();
    ensure!(
        unexpected.is_empty(),
        "after a failover, the operator wrote to idle clusters:\n{}",
        unexpected.join("\n")
    );
    Ok(())
}
