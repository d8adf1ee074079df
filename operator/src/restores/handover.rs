//! Gives up the operator's ownership of the spec of a cluster that it has created. With server-side apply, a field that
//! is removed in Git stays as long as another manager owns it, and Helm cannot change it.

use crds::TaskStoreCluster;
use crds::names::label;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{FieldsV1, ManagedFieldsEntry};
use kube::api::{Patch, PatchParams};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};
use tracing::warn;

use crate::clients::objects::Namespace;

/// Returns the cluster's field managers after the handover, if one is due. The operator keeps only what it has added.
pub fn managers(cluster: &TaskStoreCluster) -> Option<Vec<ManagedFieldsEntry>> {
    let label = format!("f:{}", label::RESTORE_UID);
    let kept = json!({"f:metadata": {"f:labels": {&label: {}}}, "f:spec": {"f:restoredBy": {}}});
    let is_due = |owned: &Value| {
        let mut of_spec = owned["f:spec"].as_object().into_iter().flatten();
        owned["f:metadata"]["f:labels"][&label].is_object()
            && of_spec.any(|(field, _)| field != "f:restoredBy")
    };
    let position = cluster.managed_fields().iter().position(|entry| {
        entry.operation.as_deref() == Some("Update")
            && entry.fields_v1.as_ref().is_some_and(|it| is_due(&it.0))
    })?;
    let mut managers = cluster.managed_fields().to_vec();
    managers[position].fields_v1 = Some(FieldsV1(kept));
    Some(managers)
}

/// Returns whether the cluster has changed. A failure must not block the store, so the next reconcile tries again.
pub async fn hand_over(client: &Client, cluster: &TaskStoreCluster) -> bool {
    let Some(managers) = managers(cluster) else {
        return false;
    };
    let metadata =
        json!({"resourceVersion": cluster.resource_version(), "managedFields": managers});
    let (name, change) = (
        cluster.name_any(),
        Patch::Merge(json!({"metadata": metadata})),
    );
    let clusters = Namespace::of(client, cluster).api::<TaskStoreCluster>();
    match clusters
        .patch(&name, &PatchParams::default(), &change)
        .await
    {
        Ok(patched) => patched.resource_version() != cluster.resource_version(),
        Err(error) => {
            warn!(cluster = name, %error, "cannot give up the ownership of the restored cluster's spec");
            false
        }
    }
}
