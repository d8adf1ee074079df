//! Creates a cluster, and checks the API server's validation of the CRDs.

use crate::build::cargo::workspace;
use crate::cluster::store::{READY_TIMEOUT, Store, has_reason};
use crate::tests::TestContext;
use crate::tests::support::fixtures::small;
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use crds::validate::cases::{Case, cases};
use crds::validate::restore;
use crds::{ConditionType, Reason, TaskStoreCluster, TaskStoreRestore};
use kube::api::{Api, ApiResource, DeleteParams, DynamicObject, Patch, PatchParams, PostParams};
use std::time::Instant;
use taskstore_api::v1;

/// Measures the time from `kubectl apply` to Ready, and checks that the store serves and enforces quotas.
pub async fn create(test: TestContext) -> Result<()> {
    let store = test.store("store").await?;
    let start = Instant::now();
    test.apply(&small("store", 3)).await?;
    store.ready(3, READY_TIMEOUT).await?;
    test.measure_since("apply_to_ready_seconds", start);
    Load::check_serves(&store, "load", 300).await?;
    check_quotas(&store).await
}

/// Checks that a namespace at its quota rejects creates and is reported, until the quota is removed.
async fn check_quotas(store: &Store) -> Result<()> {
    let until = async |kind, reason: Reason| {
        let is_reported = |cluster: &_| has_reason(cluster, kind, reason);
        store
            .until(reason.as_str(), READY_TIMEOUT, is_reported)
            .await
    };
    let client = store.client().await?;
    let request = v1::CreateRequest {
        namespace: "small".to_owned(),
        queue: "mail".to_owned(),
        task: Some(v1::NewTask::default()),
    };
    client.create(request.clone()).await?;

    let quotas = r#"{"quotas": [{"namespaces": ["small"], "memory": 1}]}"#;
    store.patch(quotas).await?;
    until(ConditionType::QuotasReady, Reason::QuotasApplied).await?;
    let rejection = client.create(request.clone()).await.err();
    let rejection = rejection.context("a create exceeded the quota")?;
    ensure!(rejection.reason() == "QUEUE_FULL", "{rejection}");
    let full = until(ConditionType::CapacityAvailable, Reason::NamespaceFull).await?;
    let capacity = full.status.and_then(|status| status.capacity);
    ensure!(capacity.is_some(), "status.capacity is missing");

    store.patch(r#"{"quotas": null}"#).await?;
    until(ConditionType::CapacityAvailable, Reason::WithinLimits).await?;
    client.create(request).await?;
    Ok(())
}

/// Runs the validation cases against the API server, and checks that it accepts the examples.
pub async fn validation(test: TestContext) -> Result<()> {
    let examples = workspace().join("crds/examples");
    let examples = examples.to_string_lossy();
    let dry_apply = [
        "apply",
        "--dry-run=server",
        "--validate=strict",
        "-f",
        &examples,
    ];
    test.kubectl(&dry_apply).await?;
    let clusters = ApiResource::erase::<TaskStoreCluster>(&());
    check_cases(&test, &clusters, cases()).await?;
    let restores = ApiResource::erase::<TaskStoreRestore>(&());
    check_cases(&test, &restores, restore::cases()).await?;
    check_specs_are_immutable(&test).await
}

/// Checks that the spec of a backup or restore cannot be changed.
async fn check_specs_are_immutable(test: &TestContext) -> Result<()> {
    let source = serde_json::json!({"backup": "none"});
    let objects = [
        (
            "TaskStoreBackup",
            serde_json::json!({"cluster": "none"}),
            "cluster",
        ),
        (
            "TaskStoreRestore",
            serde_json::json!({"source": source, "cluster": {"name": "none", "spec": {}}}),
            "upto",
        ),
    ];
    for (kind, spec, field) in objects {
        let object = serde_json::json!({
            "apiVersion": "taskstore.dev/v1alpha1", "kind": kind, "metadata": {"name": "once"}, "spec": spec,
        });
        test.apply(&object.to_string()).await?;
        let other = match field {
            "upto" => serde_json::json!({"spec": {"upto": {"index": 7}}}),
            _ => serde_json::json!({"spec": {"cluster": "another"}}),
        };
        let change = other.to_string();
        let patch = ["patch", kind, "once", "--type=merge", "--patch", &change];
        let reported = test.kubectl(&patch).await.err();
        let reported =
            reported.with_context(|| format!("the spec of a {kind} could be changed"))?;
        ensure!(
            reported.to_string().contains("spec is immutable"),
            "{reported}"
        );
        test.kubectl(&["delete", kind, "once"]).await?;
    }
    Ok(())
}

async fn check_cases(test: &TestContext, kind: &ApiResource, cases: Vec<Case>) -> Result<()> {
    let kube = test.cluster.client().await?;
    let api: Api<DynamicObject> = Api::namespaced_with(kube, &test.namespace, kind);
    let dry_run = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    for (number, case) in cases.into_iter().enumerate() {
        let sent = send(&api, &dry_run, &case, number).await;
        let rejection = match sent.with_context(|| case.name)? {
            Ok(_) => None,
            Err(kube::Error::Api(status)) => Some(status.message),
            Err(error) => return Err(error).context(case.name),
        };
        ensure!(
            case.verdict.is_met_by(rejection.as_deref()),
            "{}: expected {:?}, the API server says {rejection:?}",
            case.name,
            case.verdict
        );
    }
    Ok(())
}

/// Sends a case to the API server. The old object is really created, but paused, so that it gets no members.
async fn send(
    api: &Api<DynamicObject>,
    dry_run: &PostParams,
    case: &Case,
    number: usize,
) -> Result<kube::Result<DynamicObject>> {
    let Some(old) = &case.old else {
        let new = serde_json::from_value(case.new.clone())?;
        return Ok(api.create(dry_run, &new).await);
    };
    let (mut old, mut new) = (old.clone(), case.new.clone());
    let name = format!("case-{number}");
    for object in [&mut old, &mut new] {
        object["metadata"]["name"] = name.clone().into();
        match object["kind"] == "TaskStoreRestore" {
            true => object["spec"]["cluster"]["spec"]["paused"] = true.into(),
            false => object["spec"]["paused"] = true.into(),
        }
    }
    let made = api
        .create(&PostParams::default(), &serde_json::from_value(old)?)
        .await?;
    if let Some(status) = case.old.as_ref().and_then(|old| old.get("status")) {
        let merge = Patch::Merge(serde_json::json!({ "status": status }));
        api.patch_status(&name, &PatchParams::default(), &merge)
            .await?;
    }
    let mut new: DynamicObject = serde_json::from_value(new)?;
    new.metadata.uid = made.metadata.uid;
    // The operator writes to the object too. After a conflict the change is sent again with the new version.
    let response = loop {
        new.metadata.resource_version = api.get(&name).await?.metadata.resource_version;
        match api.replace(&name, dry_run, &new).await {
            Err(kube::Error::Api(status)) if status.reason == "Conflict" => {}
            response => break response,
        }
    };
    api.delete(&name, &DeleteParams::default()).await?;
    Ok(response)
}
