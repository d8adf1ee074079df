//! Reads the in-place TaskStoreRestores of a cluster.

use std::sync::Arc;

use crds::{TaskStoreCluster, TaskStoreRestore};
use kube::ResourceExt;

use crate::world::{InPlaceRestore, RestoreRequest};

/// Returns the unfinished ones, oldest first. Skips those that are being deleted or belong to a previous cluster with
/// this name.
pub fn in_place(
    cluster: &TaskStoreCluster,
    restores: &[Arc<TaskStoreRestore>],
) -> Vec<InPlaceRestore> {
    let mut found = Vec::from_iter(restores.iter().filter_map(|it| read(it, cluster)));
    found.sort_by(|one, other| (one.created, &one.uid).cmp(&(other.created, &other.uid)));
    found
}

fn read(restore: &TaskStoreRestore, cluster: &TaskStoreCluster) -> Option<InPlaceRestore> {
    let confirmation = restore.spec.cluster.in_place.clone()?;
    let status = restore.status.clone().unwrap_or_default();
    let is_ours = status.cluster_uid.is_none() || status.cluster_uid == cluster.metadata.uid;
    if status.phase.is_final() || restore.metadata.deletion_timestamp.is_some() || !is_ours {
        return None;
    }
    let source = status.source.clone();
    Some(InPlaceRestore {
        name: restore.name_any(),
        uid: restore.uid()?,
        version: restore.resource_version()?,
        created: restore.creation_timestamp()?.0,
        generation: restore.metadata.generation,
        identity: confirmation.identity,
        safety_backup: confirmation.safety_backup,
        spec: restore.spec.clone(),
        request: source.map(|source| RestoreRequest {
            source,
            upto: restore.spec.upto.clone(),
            follow: None,
        }),
        status,
    })
}
