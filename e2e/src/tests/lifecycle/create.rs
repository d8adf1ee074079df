//! Creates a cluster, and checks the API server's validation of the CRDs.

use crate::cluster::store::{READY_LIMIT, Store};
use crate::programs::workspace;
use crate::tests::Story;
use crate::tests::support::fixtures::small;
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use crds::validate::cases::{Case, cases};
use crds::validate::restore;
use crds::{TaskStoreCluster, TaskStoreRestore};
use kube::api::{Api, ApiResource, DeleteParams, DynamicObject, Patch, PatchParams, PostParams};
use std::time::Instant;

/// Measures the time from `kubectl apply` to Ready, and checks that the store serves.
pub async fn create(story: Story) -> Result<()> {
    let store = Store::open(&story.cluster, &story.namespace, "store").await?;
    let start = Instant::now();
    story.apply(&small("store", 3)).await?;
    store.ready(3, READY_LIMIT).await?;
    let seconds = start.elapsed().as_secs_f64();
    story.figures.add("apply_to_ready_seconds", seconds);
    let load = Load::start(&store, "load").await?;
    load.goes_on(300).await?;
    load.finish().await.map(drop)
}

/// Runs the validation cases against the API server, and checks that it accepts the examples.
pub async fn rules(story: Story) -> Result<()> {
    let examples = workspace().join("crds/examples");
    let examples = examples.to_string_lossy();
    let dry_apply = [
        "apply",
        "--dry-run=server",
        "--validate=strict",
        "-f",
        &examples,
    ];
    story.kubectl(&dry_apply).await?;
    let clusters = ApiResource::erase::<TaskStoreCluster>(&());
    as_the_table_says(&story, &clusters, cases()).await?;
    let restores = ApiResource::erase::<TaskStoreRestore>(&());
    as_the_table_says(&story, &restores, restore::cases()).await?;
    ordered_once(&story).await
}

/// Checks that the spec of a backup or restore cannot be changed.
async fn ordered_once(story: &Story) -> Result<()> {
    let source = serde_json::json!({"backup": "none"});
    let orders = [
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
    for (kind, spec, field) in orders {
        let object = serde_json::json!({
            "apiVersion": "taskstore.dev/v1alpha1", "kind": kind, "metadata": {"name": "once"}, "spec": spec,
        });
        story.apply(&object.to_string()).await?;
        let other = match field {
            "upto" => serde_json::json!({"spec": {"upto": {"index": 7}}}),
            _ => serde_json::json!({"spec": {"cluster": "another"}}),
        };
        let change = other.to_string();
        let patch = ["patch", kind, "once", "--type=merge", "--patch", &change];
        let said = story.kubectl(&patch).await.err();
        let said = said.with_context(|| format!("the spec of a {kind} could be changed"))?;
        ensure!(said.to_string().contains("spec is immutable"), "{said}");
        story.kubectl(&["delete", kind, "once"]).await?;
    }
    Ok(())
}

async fn as_the_table_says(story: &Story, kind: &ApiResource, cases: Vec<Case>) -> Result<()> {
    let kube = story.cluster.client().await?;
    let api: Api<DynamicObject> = Api::namespaced_with(kube, &story.namespace, kind);
    let dry_run = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    for (number, case) in cases.into_iter().enumerate() {
        let sent = send(&api, &dry_run, &case, number).await;
        let refusal = match sent.with_context(|| case.name)? {
            Ok(_) => None,
            Err(kube::Error::Api(status)) => Some(status.message),
            Err(error) => return Err(error).context(case.name),
        };
        ensure!(
            case.verdict.is_met_by(refusal.as_deref()),
            "{}: expected {:?}, the API server says {refusal:?}",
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
        object["spec"]["paused"] = true.into();
    }
    let made = api
        .create(&PostParams::default(), &serde_json::from_value(old)?)
        .await?;
    if let Some(status) = case.old.as_ref().and_then(|old| old.get("status")) {
        let told = Patch::Merge(serde_json::json!({ "status": status }));
        api.patch_status(&name, &PatchParams::default(), &told)
            .await?;
    }
    let mut new: DynamicObject = serde_json::from_value(new)?;
    new.metadata.uid = made.metadata.uid;
    // The operator writes to the object too. After a conflict the change is sent again with the new version.
    let answer = loop {
        new.metadata.resource_version = api.get(&name).await?.metadata.resource_version;
        match api.replace(&name, dry_run, &new).await {
            Err(kube::Error::Api(status)) if status.reason == "Conflict" => {}
            answer => break answer,
        }
    };
    api.delete(&name, &DeleteParams::default()).await?;
    Ok(answer)
}
