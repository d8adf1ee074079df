//! A store migrates to another storage class and then to other nodes under load, and no call fails.

use crate::cluster::store::{READY_TIMEOUT, Store, has_reason};
use crate::tests::TestContext;
use crate::tests::support::fixtures::loaded;
use anyhow::{Result, ensure};
use crds::conditions::get;
use crds::status::{MemberStatus, Role};
use crds::{ConditionType, Reason, TaskStoreCluster};
use kube::ResourceExt;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const CLASS: &str = "local-fixed";

pub async fn of_three(test: TestContext) -> Result<()> {
    migrate(&test, 3).await
}

pub async fn of_one(test: TestContext) -> Result<()> {
    migrate(&test, 1).await
}

async fn migrate(test: &TestContext, replicas: u32) -> Result<()> {
    let (store, load) = loaded(test, replicas).await?;
    let founders = store.pods().await?;

    store.patch(r#"{"storage": {"className": "typo"}}"#).await?;
    let names_the_class = |cluster: &TaskStoreCluster| {
        let status = cluster.status.as_ref();
        let progress = status.and_then(|it| get(&it.conditions, ConditionType::Progressing));
        progress.is_some_and(|it| it.message.contains("available from storage class typo"))
    };
    store
        .until(
            "the missing class is reported",
            READY_TIMEOUT,
            names_the_class,
        )
        .await?;
    load.await_creates(50).await?;

    apply(&store, replicas, json!({"storage": {"className": CLASS}})).await?;
    for founder in founders {
        let name = founder.name_any();
        store.pod_gone(&name).await?;
        ensure!(store.is_retired(&name).await?, "{name} is not retired");
    }
    for voter in voters(&store).await? {
        let claim = store.claims().get(&voter.pod).await?;
        let class = claim.spec.and_then(|spec| spec.storage_class_name);
        ensure!(
            class.as_deref() == Some(CLASS),
            "{} has {class:?}",
            voter.pod
        );
    }
    load.await_creates(50).await?;

    // With three members, the third one keeps its node and is only restarted.
    let old = Vec::from_iter(nodes(&store).await?.into_iter().take(2));
    let elsewhere = json!({"key": "kubernetes.io/hostname", "operator": "NotIn", "values": old});
    let required = json!({"nodeSelectorTerms": [{"matchExpressions": [elsewhere]}]});
    let affinity =
        json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}});
    apply(
        &store,
        replicas,
        json!({"scheduling": {"affinity": affinity}}),
    )
    .await?;
    let new = nodes(&store).await?;
    ensure!(
        !new.is_empty() && old.iter().all(|node| !new.contains(node)),
        "members were to leave {old:?}, and are on {new:?}"
    );
    load.await_creates(50).await?;
    load.finish().await.map(drop)
}

/// Changes the spec, and waits until the operator has nothing left to do.
async fn apply(store: &Store, replicas: u32, change: Value) -> Result<()> {
    store.patch(&change.to_string()).await?;
    let is_done = |cluster: &TaskStoreCluster| {
        let status = cluster.status.as_ref();
        status.and_then(|status| status.observed_generation) == cluster.metadata.generation
            && has_reason(cluster, ConditionType::Progressing, Reason::Settled)
    };
    store
        .until(
            "the migration has finished",
            READY_TIMEOUT * replicas,
            is_done,
        )
        .await?;
    store
        .healed(i32::try_from(replicas)?, READY_TIMEOUT)
        .await
        .map(drop)
}

async fn voters(store: &Store) -> Result<Vec<MemberStatus>> {
    let mut members = store.get().await?.status.unwrap_or_default().members;
    members.retain(|member| member.role == Role::Voter);
    Ok(members)
}

async fn nodes(store: &Store) -> Result<BTreeSet<String>> {
    let voters = voters(store).await?.into_iter();
    Ok(voters.filter_map(|voter| voter.node).collect())
}
