//! Keeps a deleted resource until its schedules are paused. Only a resource with schedules has the finalizer.

use crds::TaskStoreNamespace;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use super::inventory::has_active_schedules;
use crate::clients::objects::Namespace;
use crate::error::{Result, outdated};

const NAME: &str = "taskstore.dev/pause-schedules";

pub fn is_set(resource: &TaskStoreNamespace) -> bool {
    resource.finalizers().iter().any(|it| it == NAME)
}

pub fn is_needed(resource: &TaskStoreNamespace) -> bool {
    !resource.spec.schedules.is_empty() || has_active_schedules(resource)
}

/// Adds or removes the finalizer. Fails if the resource has changed.
pub async fn set(
    client: &kube::Client,
    resource: &mut TaskStoreNamespace,
    is_wanted: bool,
) -> Result {
    if is_set(resource) == is_wanted {
        return Ok(());
    }
    let others = resource.finalizers().iter().filter(|it| *it != NAME);
    let all = Vec::from_iter(others.map(String::as_str).chain(is_wanted.then_some(NAME)));
    let metadata = json!({"resourceVersion": resource.resource_version(), "finalizers": all});
    let api = Namespace::of(client, resource).api::<TaskStoreNamespace>();
    let (name, change) = (
        resource.name_any(),
        Patch::Merge(json!({"metadata": metadata})),
    );
    let patched = api.patch(&name, &PatchParams::default(), &change).await;
    let patched = patched.map_err(outdated("update TaskStoreNamespace finalizers"))?;
    resource.metadata.resource_version = patched.metadata.resource_version;
    resource.metadata.finalizers = patched.metadata.finalizers;
    Ok(())
}
