//! Applies a TaskStoreNamespace, and waits for its status.

use crate::cluster::store::READY_TIMEOUT;
use crate::tests::TestContext;
use anyhow::{Context, Result, bail};
use crds::conditions::get;
use crds::{ConditionType, Reason, TaskStoreNamespace, TaskStoreNamespaceStatus};
use kube::Api;
use kube::runtime::wait::await_condition;
use serde_json::{Value, json};
use tokio::time::timeout;

pub const NAME: &str = "billing";

pub fn manifest(name: &str, spec: &Value) -> Value {
    json!({
        "apiVersion": "taskstore.dev/v1alpha1", "kind": "TaskStoreNamespace",
        "metadata": {"name": name}, "spec": spec,
    })
}

pub async fn apply(
    test: &TestContext,
    spec: &Value,
    reason: Reason,
) -> Result<TaskStoreNamespaceStatus> {
    test.apply(&manifest(NAME, spec).to_string()).await?;
    await_reason(test, reason).await
}

/// Whether the status describes the current spec, with this reason.
pub fn has_reason(resource: &TaskStoreNamespace, reason: Reason) -> bool {
    let status = resource.status.as_ref();
    let status = status.filter(|it| it.observed_generation == resource.metadata.generation);
    let ready = status.and_then(|it| get(&it.conditions, ConditionType::Ready));
    ready.is_some_and(|it| it.reason == reason.as_str())
}

pub async fn await_reason(test: &TestContext, reason: Reason) -> Result<TaskStoreNamespaceStatus> {
    let api = Api::namespaced(test.cluster.client().await?, &test.namespace);
    let is_met = |it: Option<&TaskStoreNamespace>| it.is_some_and(|it| has_reason(it, reason));
    let Ok(found) = timeout(READY_TIMEOUT, await_condition(api.clone(), NAME, is_met)).await else {
        bail!("no {reason}, but {:?}", api.get(NAME).await?.status);
    };
    found?.and_then(|it| it.status).context("it was deleted")
}
