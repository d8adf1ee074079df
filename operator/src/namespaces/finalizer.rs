//! Keeps a deleted resource until its schedules are paused. Only a resource with schedules has the finalizer.

use crds::TaskStoreNamespace;
use kube::ResourceExt;

use super::inventory::has_active_schedules;
use crate::clients::objects::Namespace;
use crate::error::Result;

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
    let namespace = resource.namespace().unwrap_or_default();
    let namespace = Namespace {
        client,
        name: &namespace,
    };
    namespace.set_finalizer(resource, NAME, is_wanted).await
}
