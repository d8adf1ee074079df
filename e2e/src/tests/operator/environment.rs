//! A store in a restricted Kubernetes cluster: required labels, a proxy for the bucket, and a dual-stack Service.

use crate::cluster::bucket;
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, has_reason};
use crate::tests::TestContext;
use anyhow::{Context, Result, ensure};
use crds::{ConditionType, Reason};
use serde_json::json;

const LABELLED: [&str; 2] = ["pvc/store-1-1", "serviceaccount/store-members"];

pub async fn labels_and_proxy(test: TestContext) -> Result<()> {
    bucket::make().await?;
    bucket::secret(&test.cluster, &test.namespace).await?;
    let store = test.ready_store("store", 1).await?;

    // Nothing listens on this port of the member's own pod, so the bucket is unreachable while the proxy is used.
    let proxy = json!({"name": "HTTPS_PROXY", "value": "http://127.0.0.1:1"});
    let metadata = json!({"labels": {"team": "blue"}, "annotations": {"note": "kept"}});
    let change = json!({
        "storage": metadata,
        "serviceAccountMetadata": metadata,
        "service": {"ipFamilyPolicy": "PreferDualStack"},
        "env": [proxy],
        "backup": {"destination": {
            "url": bucket::url(&test.namespace),
            "endpoint": bucket::endpoint(),
            "pathStyle": true,
            "caBundle": bucket::ca_pem()?,
            "credentials": {"name": bucket::SECRET},
        }},
    });
    store.patch(&change.to_string()).await?;
    for object in LABELLED {
        wait_for(&test, object, "{.metadata.labels.team}=blue").await?;
        wait_for(&test, object, "{.metadata.annotations.note}=kept").await?;
    }
    wait_for(
        &test,
        "service/store",
        "{.spec.ipFamilyPolicy}=PreferDualStack",
    )
    .await?;
    store
        .until("the bucket is unreachable", READY_TIMEOUT, |cluster| {
            has_reason(
                cluster,
                ConditionType::BackupReady,
                Reason::DestinationUnavailable,
            )
        })
        .await?;
    let dir = bucket::dir().join(&test.namespace);
    ensure!(!dir.exists(), "the member bypassed the proxy");

    let change = json!({"env": [proxy, {"name": "NO_PROXY", "value": ".svc"}]});
    store.patch(&change.to_string()).await?;
    store
        .until("a restore test passes", READY_TIMEOUT, |cluster| {
            has_reason(cluster, ConditionType::BackupVerified, Reason::DrillPassed)
        })
        .await?;
    std::fs::remove_dir_all(&dir).with_context(|| format!("remove {}", dir.display()))
}

async fn wait_for(test: &TestContext, object: &str, condition: &str) -> Result<()> {
    let condition = format!("--for=jsonpath={condition}");
    test.kubectl(&["wait", object, &condition, KUBECTL_TIMEOUT])
        .await
        .map(drop)
}
