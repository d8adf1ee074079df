//! Sidecar mode: crashing or updating the app must not restart a member or remove a voter.

use crate::cluster::local;
use crate::cluster::store::{READY_TIMEOUT, Store, has_reason, is_ready};
use crate::release::images;
use crate::tests::TestContext;
use crate::tests::security::rbac::expect_rejection;
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use crds::names::{self, MEMBER_CONTAINER};
use crds::status::Membership;
use crds::{ConditionType, Reason};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::runtime::wait::await_condition;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Instant;
use taskstore_api::{TaskStoreClient, v1};
use tokio::time::timeout;

const APP: &str = "app";
/// The queue in which each pod's init container creates a task, under the pod's name.
const STARTED: &str = "started";

/// Kills the app's process in every pod, changes the app's image, and deletes the leader's pod.
pub async fn app_crashes_and_changes(test: TestContext) -> Result<()> {
    let product = images::product().await?;
    let other = images::again(&product.node).await?;
    test.cluster.load(&other.archive).await?;
    let store = test.store("store").await?;
    let start = Instant::now();
    test.apply(&sidecar_cluster(&store.name, &product.node.reference).to_string())
        .await?;
    store.healed(3, READY_TIMEOUT).await?;
    test.measure_since("sidecar_ready_seconds", start);
    let client = store.client().await?;
    let started = started_count(&client).await?;
    ensure!(
        started == 3,
        "{started} of 3 init containers have created their task"
    );
    let load = Load::start(&store, "load").await?;
    load.await_creates(100).await?;

    let (members, voters) = (members(&store).await?, membership(&store).await?);
    load.take_gap_ms();
    for pod in store.pods().await? {
        crash_app(&store, &pod).await?;
    }
    store.healed(3, READY_TIMEOUT).await?;
    check_untouched(&store, &members, &voters, "the app crashed").await?;

    let start = Instant::now();
    let template = template(&product.node.reference, &other.reference);
    store
        .patch(&json!({ "template": template }).to_string())
        .await?;
    store.rolled_out(3, READY_TIMEOUT).await?;
    test.measure_since("sidecar_app_image_change_seconds", start);
    check_untouched(&store, &members, &voters, "the app's image changed").await?;
    for pod in store.pods().await? {
        let spec = pod.spec.as_ref().context("a pod has a spec")?;
        let image = spec.containers[0].image.as_deref();
        ensure!(
            image == Some(other.reference.as_str()) && is_ready(&pod),
            "the app in {:?} runs {image:?}",
            pod.metadata.name
        );
    }
    test.measure("sidecar_app_trouble_write_gap_ms", load.take_gap_ms());

    load.await_creates(50).await?;
    load.take_gap_ms();
    let leader = store.leader().await?;
    store.delete_pod(&leader).await?;
    store.healed(3, READY_TIMEOUT).await?;
    test.measure(
        "sidecar_leader_pod_deleted_write_gap_ms",
        load.take_gap_ms(),
    );
    ensure!(
        membership(&store).await?.voters == voters.voters,
        "the voters changed from {:?}",
        voters.voters
    );
    load.await_creates(50).await?;
    load.finish().await?;
    enable_access_rules(&store).await
}

/// Replaces the default access with a narrower rule, which restarts nothing. The app and init containers must keep
/// working.
async fn enable_access_rules(store: &Store) -> Result<()> {
    let account = names::service_account(&store.name);
    let rule = json!({
        "to": [{"serviceAccount": account}], "may": ["Create", "Work", "Read"],
        "namespaces": ["apps", "bench"],
    });
    let (members, voters) = (members(store).await?, membership(store).await?);
    store
        .patch(&json!({"access": {"rules": [rule]}}).to_string())
        .await?;
    let applies = |it: &_| has_reason(it, ConditionType::AccessReady, Reason::RulesCount);
    store
        .until("the rule applies", READY_TIMEOUT, applies)
        .await?;
    expect_rejection(&store.stranger().await?, "TOKEN_MISSING").await?;
    check_untouched(store, &members, &voters, "the access rules changed").await?;
    store.healed(3, READY_TIMEOUT).await?;
    store.delete_pod(&store.leader().await?).await?;
    store.healed(3, READY_TIMEOUT).await.map(drop)
}

/// Returns a pod template whose init container creates one task, and whose app works on its local member as
/// long as it runs. Both know the member only from what the operator puts into their environment.
fn template(init_image: &str, image: &str) -> Value {
    let security = json!({
        "allowPrivilegeEscalation": false,
        "readOnlyRootFilesystem": true,
        "runAsNonRoot": true,
        "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    });
    let resources = json!({
        "requests": {"cpu": "10m", "memory": "32Mi"},
        "limits": {"cpu": "50m", "memory": "128Mi"},
    });
    let pod = json!({"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}});
    json!({"spec": {
        "terminationGracePeriodSeconds": 1,
        "initContainers": [{
            "name": "tell", "image": init_image, "env": [pod],
            "args": ["task", "create", STARTED, "--id=$(POD)", "--namespace=apps"],
            "securityContext": security,
        }],
        "containers": [{
            "name": APP, "image": image,
            "args": [
                "bench", "--existing", "--scenarios=cycle", "--clients=1", "--payload-bytes=64",
                "--seconds=86400", "--dir=/scratch",
            ],
            "resources": resources,
            "securityContext": security,
            "volumeMounts": [{"name": "scratch", "mountPath": "/scratch"}],
        }],
        "volumes": [{"name": "scratch", "emptyDir": {}}],
    }})
}

fn sidecar_cluster(name: &str, image: &str) -> Value {
    json!({
        "apiVersion": "taskstore.dev/v1alpha1",
        "kind": "TaskStoreCluster",
        "metadata": {"name": name},
        "spec": {
            "replicas": 3,
            "storage": {"size": "1Gi", "logBudget": "256Mi"},
            "resources": {"requests": {"cpu": "20m", "memory": "64Mi"}},
            "template": template(image, image),
        },
    })
}

async fn started_count(client: &TaskStoreClient) -> Result<u64> {
    let request = v1::QueueStatsRequest {
        namespace: "apps".to_owned(),
        queue: STARTED.to_owned(),
        ..Default::default()
    };
    let stats = client.queue_stats(request).await.context("queue stats")?;
    Ok(stats.available)
}

/// Kills the app's process and waits until the kubelet has started it again.
async fn crash_app(store: &Store, pod: &Pod) -> Result<()> {
    let name = pod.metadata.name.clone().context("a pod has a name")?;
    let uid = pod.metadata.uid.as_deref().context("a pod has a UID")?;
    let id = container_id(pod, APP).with_context(|| format!("no app runs in {name}"))?;
    let (_, bare) = id
        .split_once("://")
        .context("a container id has a scheme")?;
    local::kill_container(uid, bare).await?;
    let is_back = |found: Option<&Pod>| {
        found.is_some_and(|found| {
            let now = container_id(found, APP);
            is_ready(found) && now.is_some_and(|now| now != id)
        })
    };
    timeout(
        READY_TIMEOUT,
        await_condition(store.pods_api(), &name, is_back),
    )
    .await
    .with_context(|| format!("the app in {name} did not come back"))??;
    Ok(())
}

/// Returns the container id and the number of restarts of each pod's member.
async fn members(store: &Store) -> Result<BTreeMap<String, (Option<String>, i32)>> {
    let pods = store.pods().await?;
    let member = |pod: &Pod| {
        let status = container(pod, MEMBER_CONTAINER)?;
        let name = pod.metadata.name.clone()?;
        Some((name, (status.container_id.clone(), status.restart_count)))
    };
    Ok(pods.iter().filter_map(member).collect())
}

async fn membership(store: &Store) -> Result<Membership> {
    let status = store.get().await?.status.unwrap_or_default();
    status.membership.context("the store has a membership")
}

/// Checks that the members' containers are the same and were never restarted, and that the membership has not
/// changed.
async fn check_untouched(
    store: &Store,
    before: &BTreeMap<String, (Option<String>, i32)>,
    voters: &Membership,
    what: &str,
) -> Result<()> {
    let now = members(store).await?;
    ensure!(
        now == *before && now.len() == 3 && now.values().all(|(_, restarts)| *restarts == 0),
        "{what}, and members went from {before:?} to {now:?}"
    );
    let after = membership(store).await?;
    ensure!(
        after == *voters,
        "{what}, and the membership went from {voters:?} to {after:?}"
    );
    Ok(())
}

fn container<'a>(pod: &'a Pod, name: &str) -> Option<&'a ContainerStatus> {
    let status = pod.status.as_ref()?;
    let init = status.init_container_statuses.iter().flatten();
    init.chain(status.container_statuses.iter().flatten())
        .find(|known| known.name == name)
}

fn container_id(pod: &Pod, name: &str) -> Option<String> {
    container(pod, name)?.container_id.clone()
}
