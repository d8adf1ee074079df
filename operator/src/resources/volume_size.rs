//! Tells a member the size of its volume. Some storage classes hand out directories of one large file system, whose
//! size says nothing about the member's share.
//!
//! The size is an annotation that the kubelet projects into a file, so it can grow without a restart.

use crds::TaskStoreCluster;
use crds::names::{SIZE_VOLUME, annotation};
use k8s_openapi::api::core::v1::PodSpec;
use serde_json::json;

use super::manifest;
use super::mounts::mount;
use crate::world::sizes::Resource;

const DIR: &str = "/volume-size";
const FILE: &str = "bytes";

/// It follows the spec and not the PVC, because such classes often cannot expand a PVC.
pub fn bytes(cluster: &TaskStoreCluster) -> u64 {
    Resource::Storage.size(cluster).wanted()
}

pub fn add(spec: &mut PodSpec) {
    let field = format!("metadata.annotations['{}']", annotation::VOLUME_SIZE);
    let files = json!({"items": [{"path": FILE, "fieldRef": {"fieldPath": field}}]});
    mount(
        spec,
        manifest(json!({"name": SIZE_VOLUME, "downwardAPI": files})),
        DIR,
    );
    // A variable, because an older image would reject an argument.
    let variable = json!({"name": "TASKSTORE_VOLUME_SIZE_FILE", "value": format!("{DIR}/{FILE}")});
    spec.containers[0]
        .env
        .get_or_insert_default()
        .push(manifest(variable));
}
