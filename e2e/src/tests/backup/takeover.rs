//! What the standby and split tests share.

use super::restore::destination;
use crate::cluster::store::{KUBECTL_TIMEOUT, Store};
use crate::tests::TestContext;
use anyhow::Result;
use serde_json::{Value, json};

/// A name in the certificates of both stores.
pub const HOST: &str = "tasks.example.com";

pub fn spec(test: &TestContext) -> Result<Value> {
    Ok(json!({
        "replicas": 3,
        "storage": {"size": "1Gi", "logBudget": "256Mi", "whenDeleted": "Delete"},
        "resources": {"requests": {"cpu": "20m", "memory": "64Mi"}},
        "tls": {"hostNames": [HOST]},
        "backup": {"destination": serde_json::from_str::<Value>(&destination(test)?)?, "allowTakeover": true},
    }))
}

/// Applies an object, and returns the store of the same name.
pub async fn apply(test: &TestContext, kind: &str, name: &str, spec: Value) -> Result<Store> {
    let object = json!({
        "apiVersion": "taskstore.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec,
    });
    test.apply(&object.to_string()).await?;
    test.store(name).await
}

pub async fn promote(test: &TestContext, store: &Store, how: &str) -> Result<()> {
    let patch = json!({"spec": {"source": {"follow": {"promote": how}}}}).to_string();
    let restore = format!("taskstorerestore/{}", store.name);
    let patch = ["patch", &restore, "--type=merge", "--patch", &patch];
    test.kubectl(&patch).await.map(drop)
}

/// Waits for the TaskStoreRestore of this store.
pub async fn wait(test: &TestContext, store: &Store, until: &str) -> Result<()> {
    let restore = format!("taskstorerestore/{}", store.name);
    let wait = ["wait", &restore, until, KUBECTL_TIMEOUT];
    test.kubectl(&wait).await.map(drop)
}
