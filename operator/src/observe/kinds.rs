//! The cached form of a cluster's objects: stripped of unused fields, and serialized.

use std::marker::PhantomData;
use std::sync::Arc;

use crds::names::{BACKUP_FOLDER_VOLUME, CA_VOLUME, label};
use crds::{TaskStoreBackup, TaskStoreCluster, TaskStoreRestore};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{
    Affinity, ConfigMap, Container, ContainerStatus, PersistentVolumeClaim, Pod, PodCondition,
    PodSpec, PodStatus, ResourceRequirements, Service, ServiceAccount, Volume,
};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::Resource;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::resize;
use crate::resources::client_access;
use crate::resources::label_of;

/// An object that belongs to a cluster. Changing it triggers a reconcile of that cluster.
pub trait ClusterObject: Resource + Clone + Send + 'static {
    /// Returns the name of the cluster. Owner references do not help, because retained volumes have no owner.
    fn cluster(&self) -> Option<&str> {
        label_of(self.meta(), label::CLUSTER)
    }

    /// Removes the fields that the operator never reads. They are most of an object, and there are thousands
    /// of objects.
    fn strip(&mut self) {}
}

/// An object as JSON text. This takes a third of the memory of the parsed object, and most objects are not
/// read for days.
#[derive(Clone)]
pub struct Packed<K>(Arc<[u8]>, PhantomData<fn() -> K>);

impl<K: Serialize> From<K> for Packed<K> {
    fn from(object: K) -> Self {
        let text = serde_json::to_vec(&object).expect("Kubernetes objects serialize to JSON");
        Self(text.into(), PhantomData)
    }
}

impl<K: DeserializeOwned> Packed<K> {
    pub fn unpack(&self) -> K {
        serde_json::from_slice(&self.0).expect("packed from the same type")
    }
}

impl ClusterObject for Pod {
    fn strip(&mut self) {
        self.status.iter_mut().for_each(strip_status);
        let Some(spec) = self.spec.take() else { return };
        let strip = |container: Container| Container {
            name: container.name,
            image: container.image,
            args: container.args,
            env: container.env.map(client_access::own_variables),
            restart_policy: container.restart_policy,
            resources: container.resources.map(only_memory),
            ..Container::default()
        };
        let all = |containers: Vec<Container>| containers.into_iter().map(strip).collect();
        let volumes = spec.volumes.into_iter().flatten();
        let is_read = |volume: &Volume| {
            volume.secret.is_some()
                || [BACKUP_FOLDER_VOLUME, CA_VOLUME].contains(&volume.name.as_str())
        };
        self.spec = Some(PodSpec {
            containers: all(spec.containers),
            init_containers: spec.init_containers.map(all),
            service_account_name: spec.service_account_name,
            node_name: spec.node_name,
            node_selector: spec.node_selector,
            affinity: spec.affinity.map(|all| Affinity {
                node_affinity: all.node_affinity,
                ..Affinity::default()
            }),
            volumes: Some(volumes.filter(is_read).collect()),
            ..PodSpec::default()
        });
    }
}

fn only_memory(all: ResourceRequirements) -> ResourceRequirements {
    let [requests, limits] =
        [all.requests, all.limits].map(|list| Some([list?.remove_entry("memory")?].into()));
    ResourceRequirements {
        requests,
        limits,
        claims: None,
    }
}

fn strip_status(status: &mut PodStatus) {
    let is_read = |known: &PodCondition| {
        [["Ready", "PodScheduled"], resize::CONDITIONS]
            .as_flattened()
            .contains(&known.type_.as_str())
    };
    if let Some(conditions) = &mut status.conditions {
        conditions.retain(is_read);
    }
    let init = status.init_container_statuses.iter_mut().flatten();
    for known in init.chain(status.container_statuses.iter_mut().flatten()) {
        *known = ContainerStatus {
            name: std::mem::take(&mut known.name),
            container_id: known.container_id.take(),
            ready: known.ready,
            resources: known.resources.take().map(only_memory),
            state: known.state.take(),
            last_state: known.last_state.take(),
            ..ContainerStatus::default()
        };
    }
}

impl ClusterObject for Deployment {
    fn strip(&mut self) {
        if let Some(pod) = &mut self.spec.template.spec {
            let volumes = pod.volumes.take().into_iter().flatten();
            *pod = PodSpec {
                service_account_name: pod.service_account_name.take(),
                termination_grace_period_seconds: pod.termination_grace_period_seconds,
                volumes: Some(volumes.filter(|it| it.name == CA_VOLUME).collect()),
                ..PodSpec::default()
            };
        }
    }
}

impl ClusterObject for PersistentVolumeClaim {}
impl ClusterObject for Service {}
impl ClusterObject for ServiceAccount {}
impl ClusterObject for ConfigMap {}
impl ClusterObject for PodDisruptionBudget {}

impl ClusterObject for TaskStoreCluster {
    fn cluster(&self) -> Option<&str> {
        self.metadata.name.as_deref()
    }
}

impl ClusterObject for TaskStoreBackup {
    fn cluster(&self) -> Option<&str> {
        Some(&self.spec.cluster)
    }
}

impl ClusterObject for TaskStoreRestore {
    /// Returns the target cluster. The source cluster only has to keep its backups and needs no reconcile.
    fn cluster(&self) -> Option<&str> {
        Some(&self.spec.cluster.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use crate::observe::objects;
    use serde_json::json;

    #[test]
    fn stripping_a_pod_keeps_every_field_that_is_read() {
        let app = json!({"initContainers": [{"name": "proxy", "restartPolicy": "Always"}], "containers": [{"name": "app"}]});
        let bucket = json!({"destination": {
            "url": "file:///backups", "credentials": {"name": "s3"}, "volumeClaim": {"name": "nfs"},
        }});
        for (spec, is_scheduled) in [
            (json!({}), "False"),
            (
                json!({"template": {"spec": app}, "backup": bucket, "access": {}}),
                "True",
            ),
        ] {
            let mut whole = fixtures::pod(&fixtures::cluster(spec));
            let container = |name: &str| {
                json!({
                    "name": name, "ready": true, "containerID": "c", "image": "a:1", "imageID": "a@1", "restartCount": 3,
                    "state": {"waiting": {"reason": "ImagePullBackOff", "message": "no such image"}},
                })
            };
            let conditions = ["PodScheduled", "Initialized", "Ready"];
            whole.status = serde_json::from_value(json!({
                "phase": "Running", "podIP": "10.0.0.1",
                "conditions": conditions.map(|kind| json!({"type": kind, "status": is_scheduled, "reason": "Unschedulable"})),
                "initContainerStatuses": [container("proxy")],
                "containerStatuses": [container("taskstore"), container("app")],
            }))
            .unwrap();
            let mut strip = whole.clone();
            strip.strip();
            assert!(objects::pod(&whole, "uid").is_some());
            assert_eq!(objects::pod(&strip, "uid"), objects::pod(&whole, "uid"));
            assert_eq!(Packed::from(strip.clone()).unpack(), strip);
        }
    }
}
