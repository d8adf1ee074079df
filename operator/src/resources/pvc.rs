//! Builds a member's PVC.

use crds::names::{self, annotation};
use crds::{MemberId, TaskStoreCluster, quantity};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::json;

use super::{manifest, member_labels, metadata, owner_of_data, string_map};
use crate::world::cluster_name;

pub fn settings(cluster: &TaskStoreCluster) -> String {
    let storage = &cluster.spec.storage;
    let class = storage.class_name.as_deref().unwrap_or_default();
    let log_bytes = quantity::units(&storage.log_budget).unwrap_or(0);
    format!("{class} {} {log_bytes}", storage.access_mode.as_str())
}

/// The labels carry the member's identity from the start, so the PVC can be adopted without any status.
pub fn build(
    cluster: &TaskStoreCluster,
    cluster_id: &str,
    member: MemberId,
) -> PersistentVolumeClaim {
    let storage = &cluster.spec.storage;
    let name = names::volume_claim(cluster_name(cluster), member);
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            labels: Some(member_labels(cluster, cluster_id, member)),
            annotations: Some(string_map([(annotation::STORAGE, &settings(cluster))])),
            owner_references: owner_of_data(cluster),
            ..metadata(cluster, name)
        },
        spec: manifest(json!({
            "accessModes": [storage.access_mode.as_str()],
            "storageClassName": storage.class_name,
            "resources": {"requests": {"storage": storage.size}},
        })),
        status: None,
    }
}
