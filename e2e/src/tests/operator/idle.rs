//! An unchanged cluster puts no load on the API server. The operator only renews its Lease and watches, checks Secrets
//! every ten minutes, and updates the restore window once a minute. After an operator failover, the new one reads more
//! but writes nothing else.

use crate::cluster::audit::{Audit, Request};
use crate::cluster::store::{READY_LIMIT, Store, acting_operator};
use crate::cluster::{bucket, install};
use crate::tests::Story;
use crate::tests::backup::restore::{drilled, place};
use crate::tests::support::fixtures::small;
use crate::tests::support::load::Load;
use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{Api, DeleteParams};
use kube::runtime::wait::await_condition;
use std::time::{Duration, Instant};

const CLUSTERS: [&str; 3] = ["one", "two", "three"];
const MINUTES_BETWEEN_LOOKS: f64 = 10.0;
/// Requests per check of a cluster's Secrets: the Secrets and ConfigMap of three members, the accepted spec, and the
/// cluster before each kind of action.
const REQUESTS_A_LOOK_MAX: usize = 12;
/// A new operator reconciles everything immediately, so any spurious write would happen within this time.
const TAKEN_OVER_FOR: Duration = Duration::from_secs(10);

pub async fn nothing_asked(story: Story) -> Result<()> {
    let mut stores = Vec::new();
    for name in CLUSTERS {
        story.apply(&small(name, 3)).await?;
        stores.push(Store::open(&story.cluster, &story.namespace, name).await?);
    }
    let mut loads = Vec::new();
    for store in &stores {
        store.healed(3, READY_LIMIT).await?;
        loads.push(Load::start(store, "load").await?);
    }
    for (store, load) in stores.iter().zip(&loads) {
        load.goes_on(100).await?;
        store.healed(3, READY_LIMIT).await?;
    }
    back_up(&story, &stores[0]).await?;
    let audit = Audit::from_now()?;
    tokio::time::sleep(story.at_rest).await;
    let heard = audit.of_namespace(install::NAMESPACE)?;
    for load in loads {
        load.goes_on(50).await?;
        load.finish().await?;
    }

    let (leases, others): (Vec<Request>, Vec<Request>) = heard
        .into_iter()
        .filter(|request| request.verb != "watch")
        .partition(|request| request.resource() == "leases");
    ensure!(
        !leases.is_empty(),
        "the audit log does not even show the operator's Lease, so it recorded nothing"
    );
    let minutes = story.at_rest.as_secs_f64() / 60.0;
    let of_backups = format!("/taskstoreclusters/{}/status", stores[0].name);
    let (noted, others): (Vec<Request>, Vec<Request>) = others
        .into_iter()
        .partition(|request| request.verb == "update" && request.uri.ends_with(&of_backups));
    ensure!(
        (1..=minutes.ceil() as usize + 1).contains(&noted.len()),
        "in {minutes} minutes the operator noted {} times how far the log is shipped",
        noted.len()
    );
    let (looks, others): (Vec<Request>, Vec<Request>) =
        others.into_iter().partition(Request::is_look_at_secrets);
    let readings = CLUSTERS.len() * (minutes / MINUTES_BETWEEN_LOOKS + 1.0) as usize;
    ensure!(
        looks.len() <= readings * REQUESTS_A_LOOK_MAX,
        "in {minutes} minutes the operator asked {} times for Secrets",
        looks.len()
    );
    story
        .figures
        .add("lease_requests_a_minute", leases.len() as f64 / minutes);
    story
        .figures
        .add("other_requests_a_minute", others.len() as f64 / minutes);
    let told: Vec<String> = others.iter().map(Request::to_string).collect();
    ensure!(
        told.is_empty(),
        "in {minutes} minutes of load the operator asked for:\n{}",
        told.join("\n")
    );
    nothing_written_by_the_next(&story, &stores[0].kube, &of_backups).await
}

/// Enables backups, and waits for the first backup and restore test. After that, only the log is shipped.
async fn back_up(story: &Story, store: &Store) -> Result<()> {
    bucket::make().await?;
    bucket::secret(&story.cluster, &story.namespace).await?;
    let policy = format!("{{\"backup\": {{\"destination\": {}}}}}", place(story)?);
    store.patch(&policy).await?;
    drilled(store).await?;
    store.healed(3, READY_LIMIT).await?;
    // Setting the destination has replaced the pods. The budget opens again only after the status reports the end of
    // that rollout.
    let budgets = Api::namespaced(store.kube.clone(), &store.namespace);
    let name = crds::names::disruption_budget(&store.name);
    let is_open = |budget: Option<&PodDisruptionBudget>| {
        let status = budget.and_then(|budget| budget.status.as_ref());
        status.is_some_and(|status| status.disruptions_allowed > 0)
    };
    tokio::time::timeout(READY_LIMIT, await_condition(budgets, &name, is_open)).await??;
    Ok(())
}

async fn nothing_written_by_the_next(
    story: &Story,
    kube: &kube::Client,
    of_backups: &str,
) -> Result<()> {
    let audit = Audit::from_now()?;
    let acting = acting_operator(kube, None).await?;
    let pods: Api<Pod> = Api::namespaced(kube.clone(), install::NAMESPACE);
    let begun = Instant::now();
    pods.delete(acting.pod(), &DeleteParams::default()).await?;
    acting_operator(kube, Some(&acting)).await?;
    let seconds = begun.elapsed().as_secs_f64();
    story.figures.add("operator_hand_over_seconds", seconds);
    tokio::time::sleep(TAKEN_OVER_FOR).await;
    let heard = audit.of_namespace(install::NAMESPACE)?;
    let of_stores = |request: &&Request| !["leases", "events"].contains(&request.resource());
    let (reads, writes): (Vec<&Request>, Vec<&Request>) = heard
        .iter()
        .filter(of_stores)
        .partition(|request| ["get", "list", "watch"].contains(&request.verb.as_str()));
    ensure!(
        reads.iter().any(|read| read.resource() == "secrets"),
        "the next operator has not looked at any store"
    );
    let (noted, writes): (Vec<&Request>, Vec<&Request>) = writes
        .into_iter()
        .partition(|write| write.verb == "update" && write.uri.ends_with(of_backups));
    ensure!(
        noted.len() <= 2,
        "the next operator noted {} times how far the log is shipped",
        noted.len()
    );
    let told: Vec<String> = writes.iter().map(|write| write.to_string()).collect();
    ensure!(
        told.is_empty(),
        "after a failover, the operator wrote to idle clusters:\n{}",
        told.join("\n")
    );
    Ok(())
}
