//! Reads a cluster's TaskStoreBackups, and which of them are in use by restores.

use std::sync::Arc;

use crds::{TaskStoreBackup, TaskStoreCluster, TaskStoreRestore};
use kube::ResourceExt;

use super::objects::lifecycle;
use crate::world::backups::{Backup, Backups, Requests};

impl Backups {
    /// `restores` come from all namespaces, because clones are often created in another one.
    pub fn of(
        cluster: &TaskStoreCluster,
        backups: &[TaskStoreBackup],
        restores: &[Arc<TaskStoreRestore>],
    ) -> Self {
        let objects = backups.iter().filter_map(backup);
        let in_use = Vec::from_iter(restores.iter().filter_map(|one| reads(one, cluster)));
        Self {
            objects: objects.map(|one| (one.name.clone(), one)).collect(),
            is_any_in_use: in_use.contains(&None),
            in_use: in_use.into_iter().flatten().collect(),
            requests: Requests::default(),
        }
    }
}

pub fn backup(object: &TaskStoreBackup) -> Option<Backup> {
    let meta = &object.metadata;
    Some(Backup {
        name: object.name_any(),
        uid: meta.uid.clone()?,
        version: meta.resource_version.clone()?,
        created: meta.creation_timestamp.as_ref()?.0,
        generation: meta.generation,
        lifecycle: lifecycle(meta),
        status: object.status.clone().unwrap_or_default(),
    })
}

/// Returns the backup of this cluster that a running restore reads. `Some(None)` means that it may read any.
fn reads(restore: &TaskStoreRestore, cluster: &TaskStoreCluster) -> Option<Option<String>> {
    let status = restore.status.clone().unwrap_or_default();
    if status.phase.is_final() {
        return None;
    }
    let requested = &restore.spec.source;
    let Some(source) = status.source.as_ref().or(requested.bucket.as_ref()) else {
        let is_near = restore.metadata.namespace == cluster.metadata.namespace;
        return requested.backup.clone().filter(|_| is_near).map(Some);
    };
    let identity = cluster.status.as_ref()?.identity.as_ref()?;
    let is_ours = source.lineage.cluster_id == identity.cluster_id;
    is_ours.then(|| source.backup.clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_running_restore_in_any_namespace_protects_its_backup() {
        let cluster: TaskStoreCluster = serde_json::from_value(json!({
            "apiVersion": "taskstore.dev/v1alpha1",
            "kind": "TaskStoreCluster",
            "metadata": {"name": "demo", "namespace": "shop"},
            "spec": {},
            "status": {"identity": {"clusterId": "ours", "incarnation": 1, "founders": []}},
        }))
        .unwrap();
        let bucket = |cluster_id: &str, backup: Option<&str>| {
            let lineage = json!({"clusterId": cluster_id, "incarnation": 1});
            json!({"bucket": {"destination": {"url": "s3://b"}, "lineage": lineage, "backup": backup}})
        };
        let named = json!({"backup": "b-1"});
        let (one, any, none) = (Some(Some("b-1".to_owned())), Some(None), None);
        for (namespace, source, phase, expected) in [
            ("shop", named.clone(), "Pending", one.clone()),
            ("shop", named.clone(), "Completed", none.clone()),
            ("drills", named, "Pending", none.clone()),
            ("drills", bucket("ours", Some("b-1")), "Restoring", one),
            ("drills", bucket("ours", None), "Restoring", any),
            ("drills", bucket("ours", None), "Failed", none.clone()),
            ("shop", bucket("theirs", None), "Restoring", none),
        ] {
            let restore: TaskStoreRestore = serde_json::from_value(json!({
                "apiVersion": "taskstore.dev/v1alpha1",
                "kind": "TaskStoreRestore",
                "metadata": {"name": "r", "namespace": namespace},
                "spec": {"source": source, "cluster": {"name": "clone"}},
                "status": {"phase": phase},
            }))
            .unwrap();
            assert_eq!(
                reads(&restore, &cluster),
                expected,
                "{namespace} {source} {phase}"
            );
        }
    }
}
