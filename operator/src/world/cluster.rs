//! Accessors for the metadata and status of a TaskStoreCluster.

use std::sync::LazyLock;

use crds::job::Job;
use crds::status::Identity;
use crds::{TaskStoreCluster, TaskStoreClusterStatus};

pub type Key = (String, String);

pub fn key(cluster: &TaskStoreCluster) -> Key {
    let (namespace, name) = (namespace(cluster), cluster_name(cluster));
    (namespace.to_owned(), name.to_owned())
}

pub fn cluster_name(cluster: &TaskStoreCluster) -> &str {
    cluster.metadata.name.as_deref().unwrap_or_default()
}

pub fn namespace(cluster: &TaskStoreCluster) -> &str {
    cluster.metadata.namespace.as_deref().unwrap_or_default()
}

pub fn uid(cluster: &TaskStoreCluster) -> &str {
    cluster.metadata.uid.as_deref().unwrap_or_default()
}

/// Whether the operator may change anything: the cluster is neither paused nor being deleted.
pub fn is_managed(cluster: &TaskStoreCluster) -> bool {
    !cluster.spec.paused && cluster.metadata.deletion_timestamp.is_none()
}

pub fn recorded(cluster: &TaskStoreCluster) -> &TaskStoreClusterStatus {
    static EMPTY: LazyLock<TaskStoreClusterStatus> = LazyLock::new(Default::default);
    cluster.status.as_ref().unwrap_or(&EMPTY)
}

pub fn identity(cluster: &TaskStoreCluster) -> Option<&Identity> {
    recorded(cluster).identity.as_ref()
}

pub fn job(cluster: &TaskStoreCluster) -> Option<&Job> {
    Some(&recorded(cluster).operation.as_ref()?.job)
}
