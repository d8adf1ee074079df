//! Fixtures for unit tests.

use crds::{MemberId, TaskStoreCluster};
use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use crate::resources::pod::{Identity, build};
use crate::world::StartMode;

pub fn cluster(spec: Value) -> TaskStoreCluster {
    let spec = serde_json::from_value(spec).expect("a spec");
    let mut cluster = TaskStoreCluster::new("demo", spec);
    cluster.metadata.namespace = Some("shop".into());
    cluster.metadata.uid = Some("uid".into());
    cluster
}

/// Returns the pod of the voter m1 as the API server stores it.
pub fn pod(cluster: &TaskStoreCluster) -> Pod {
    let identity = Identity {
        cluster_id: "id",
        member: MemberId::new(1, 1),
        volume: "demo-1-1",
        volume_uid: "volume",
        ..Identity::PLACEHOLDER
    };
    let mut pod = build(cluster, &identity, "taskstore:1", StartMode::Serve, true);
    pod.metadata.uid = Some("u".into());
    pod.metadata.resource_version = Some("1".into());
    pod
}
