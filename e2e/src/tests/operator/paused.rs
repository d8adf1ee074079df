//! A paused cluster is broken in every way that the operator would repair. The operator must write nothing and send no
//! admin request until it resumes, and then heal the cluster. A removed member that is restarted meanwhile must find no
//! certificate.

use crate::cluster::audit::{Audit, READS, Request};
use crate::cluster::install;
use crate::cluster::metrics::{self, Metrics};
use crate::cluster::store::{READY_TIMEOUT, Store, has_reason, is_ready};
use crate::tests::TestContext;
use crate::tests::lifecycle::scale::pods_left;
use crate::tests::support::fixtures::loaded;
use anyhow::{Context, Result, ensure};
use crds::{ConditionType, Reason, names};
use k8s_openapi::api::core::v1::{Event, Pod, PodSpec, Secret, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{Api, DeleteParams, ListParams, ObjectMeta, PostParams};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub async fn broken_while_paused(test: TestContext) -> Result<()> {
    let (store, load) = loaded(&test, 5).await?;
    let before = store.pods().await?;
    store.patch(r#"{"replicas": 3}"#).await?;
    store.healed(3, READY_TIMEOUT).await?;
    pods_left(&store, 3).await?;
    let left = store.pods().await?;
    let is_left = |pod: &&Pod| {
        left.iter()
            .any(|one| one.metadata.name == pod.metadata.name)
    };
    let removed = before.iter().find(|pod| !is_left(pod));
    let removed = removed.context("no member was removed")?;
    let name = removed.metadata.name.clone().unwrap_or_default();

    store.patch(r#"{"paused": true}"#).await?;
    store
        .until("a condition reports the pause", READY_TIMEOUT, |cluster| {
            has_reason(cluster, ConditionType::Paused, Reason::PausedBySpec)
        })
        .await?;
    let audit = Audit::from_now()?;
    let paused = store.get().await?.metadata.resource_version;
    let requests = admin_requests(&store).await?;
    let pods = store.pods_api();
    pods.create(&PostParams::default(), &stale_copy(removed))
        .await?;
    let budgets: Api<PodDisruptionBudget> = Api::namespaced(store.kube.clone(), &store.namespace);
    let budget = names::disruption_budget(&store.name);
    budgets.delete(&budget, &DeleteParams::default()).await?;
    let leader = store.leader().await?;
    let members = store.get().await?.status.context("no status")?.members;
    let leads = members.iter().find(|member| member.pod == leader);
    let leads = leads.context("the leader is no member")?;
    pods.delete(&leader, &DeleteParams::default()).await?;
    load.await_creates(100).await?;
    // Without its certificate the leader's pod cannot come back. Without the Service members do not find each
    // other.
    let secrets: Api<Secret> = Api::namespaced(store.kube.clone(), &store.namespace);
    let services: Api<Service> = Api::namespaced(store.kube.clone(), &store.namespace);
    let secret = names::member_secret(&store.name, leads.id);
    let service = names::peer_service(&store.name);
    secrets.delete(&secret, &DeleteParams::default()).await?;
    services.delete(&service, &DeleteParams::default()).await?;
    load.await_creates(100).await?;
    finds_no_certificate(&store, &name).await?;
    nothing_written(&audit, &test.namespace)?;
    ensure!(
        store.get().await?.metadata.resource_version == paused,
        "the status of a paused cluster has changed"
    );
    check_no_admin_requests(&requests, &admin_requests(&store).await?)?;

    store.patch(r#"{"paused": false}"#).await?;
    store.pod_gone(&name).await?;
    store.healed(3, READY_TIMEOUT).await?;
    budgets
        .get(&budget)
        .await
        .context("the budget was not recreated")?;
    services
        .get(&service)
        .await
        .context("the Service was not recreated")?;
    load.finish().await.map(drop)
}

/// Returns the removed pod as a stale operator would recreate it.
fn stale_copy(removed: &Pod) -> Pod {
    let was = &removed.metadata;
    Pod {
        metadata: ObjectMeta {
            name: was.name.clone(),
            labels: was.labels.clone(),
            annotations: was.annotations.clone(),
            owner_references: was.owner_references.clone(),
            ..ObjectMeta::default()
        },
        spec: removed.spec.clone().map(|spec| PodSpec {
            node_name: None,
            ..spec
        }),
        status: None,
    }
}

async fn finds_no_certificate(store: &Store, pod: &str) -> Result<()> {
    let events: Api<Event> = Api::namespaced(store.kube.clone(), &store.namespace);
    let fields = format!("involvedObject.name={pod},reason=FailedMount");
    let failed = async {
        while events
            .list(&ListParams::default().fields(&fields))
            .await?
            .items
            .is_empty()
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok::<_, kube::Error>(())
    };
    timeout(READY_TIMEOUT, failed)
        .await
        .with_context(|| format!("{pod} does not fail to mount its certificate"))??;
    let found = store.pods_api().get(pod).await?;
    let phase = found.status.and_then(|status| status.phase);
    ensure!(phase.as_deref() == Some("Pending"), "{pod} is {phase:?}");
    Ok(())
}

/// Returns each Ready member's admin request counters.
async fn admin_requests(store: &Store) -> Result<BTreeMap<String, Metrics>> {
    let mut requests = BTreeMap::new();
    for pod in store.pods().await?.iter().filter(|pod| is_ready(pod)) {
        let name = pod.metadata.name.clone().unwrap_or_default();
        let metrics = metrics::of_member(store, &name).await?;
        requests.insert(name, metrics::admin_requests(metrics));
    }
    Ok(requests)
}

fn check_no_admin_requests(
    before: &BTreeMap<String, Metrics>,
    after: &BTreeMap<String, Metrics>,
) -> Result<()> {
    ensure!(
        after.len() >= 2,
        "at least two members should keep serving, and these do: {after:?}"
    );
    for (pod, requests) in after {
        ensure!(
            !requests.is_empty() && before.get(pod) == Some(requests),
            "in a paused cluster {pod} received an admin request: {before:?}, then {requests:?}"
        );
    }
    Ok(())
}

fn nothing_written(audit: &Audit, namespace: &str) -> Result<()> {
    let prefix = format!("/namespaces/{namespace}/");
    let audited = audit.of_namespace(install::NAMESPACE)?;
    let is_write = |request: &&Request| {
        request.uri.contains(&prefix) && !READS.contains(&request.verb.as_str())
    };
    let mut writes = audited.iter().filter(is_write).peekable();
    // A busy API server logs the write that reports the pause only after others have seen its result.
    writes.next_if(|first| first.uri.ends_with("/status"));
    let requests: Vec<String> = writes.map(Request::to_string).collect();
    ensure!(
        requests.is_empty(),
        "in a paused cluster the operator wrote:\n{}",
        requests.join("\n")
    );
    Ok(())
}
