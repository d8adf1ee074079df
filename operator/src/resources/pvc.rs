//! Builds a member's PVC.

use crds::names::{self, annotation, label};
use crds::template::TemplateMetadata;
use crds::{MemberId, TaskStoreCluster, quantity};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

use super::{manifest, member_labels, metadata, owner_of_data, spec_metadata, string_map};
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
    let own = ObjectMeta {
        labels: Some(member_labels(cluster, cluster_id, member)),
        annotations: Some(string_map([
            (annotation::STORAGE, &settings(cluster)),
            (annotation::REBALANCE_ZONES, label::TRUE),
        ])),
        owner_references: owner_of_data(cluster),
        ..metadata(cluster, name)
    };
    PersistentVolumeClaim {
        metadata: spec_metadata::with(own, &from_spec(cluster)),
        spec: manifest(json!({
            "accessModes": [storage.access_mode.as_str()],
            "storageClassName": storage.class_name,
            "resources": {"requests": {"storage": storage.size}},
        })),
        status: None,
    }
}

/// Returns the labels and annotations that the spec puts on every PVC.
pub fn from_spec(cluster: &TaskStoreCluster) -> TemplateMetadata {
    let storage = &cluster.spec.storage;
    TemplateMetadata {
        labels: storage.labels.clone(),
        annotations: storage.annotations.clone(),
    }
}

/// Returns the merge patch that replaces `found`, a PVC's labels and annotations from an earlier spec.
pub fn relabel(cluster: &TaskStoreCluster, found: &TemplateMetadata) -> Value {
    let rendered = |entries: &TemplateMetadata| spec_metadata::with(ObjectMeta::default(), entries);
    spec_metadata::repair(&rendered(found), &rendered(&from_spec(cluster)))
}
