//! Builds the Kubernetes objects: one pure builder per kind. Names and labels come from `crds`.
//!
//! Every member has its own pod and PVC. There is no StatefulSet, because its ordinals dictate which member is removed
//! and reuse IDs on empty disks.

pub mod app_pods;
pub mod backup;
pub mod client_access;
pub mod disruption_budget;
mod mounts;
pub mod placement;
pub mod pod;
pub mod pvc;
pub mod quota;
pub mod rejected_field;
pub mod release;
pub mod restore;
pub mod restore_test;
pub mod secret;
pub mod service;
pub mod service_account;
pub mod sidecar;
pub mod spec_hash;
pub mod spec_metadata;
mod template;
pub mod volume_size;

use std::collections::BTreeMap;

use crds::cluster::VolumePolicy;
use crds::names::label;
use crds::template::TemplateMetadata;
use crds::{MemberId, TaskStoreCluster};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::Resource;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::world::{cluster_name, uid};

pub fn owner(cluster: &TaskStoreCluster) -> OwnerReference {
    OwnerReference {
        api_version: TaskStoreCluster::api_version(&()).into_owned(),
        kind: TaskStoreCluster::kind(&()).into_owned(),
        name: cluster_name(cluster).to_owned(),
        uid: uid(cluster).to_owned(),
        controller: Some(true),
        // A foreground deletion of the cluster must never hang, so it does not wait for our objects.
        block_owner_deletion: None,
    }
}

/// Returns the owner of an object that is retained together with the PVCs.
fn owner_of_data(cluster: &TaskStoreCluster) -> Option<Vec<OwnerReference>> {
    match cluster.spec.storage.when_deleted {
        VolumePolicy::Delete => Some(vec![owner(cluster)]),
        VolumePolicy::Retain => None,
    }
}

/// Deserializes an inline manifest. Debug builds panic on a field that Kubernetes does not know.
fn manifest<T: DeserializeOwned + Serialize>(fields: Value) -> T {
    let read = T::deserialize(&fields).expect("our own manifests have the right types");
    debug_assert!(covers(&json!(read), &fields), "an unknown field: {fields}");
    read
}

pub fn label_of<'a>(meta: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    Some(meta.labels.as_ref()?.get(key)?)
}

pub fn annotation_of<'a>(meta: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    Some(meta.annotations.as_ref()?.get(key)?)
}

pub fn string_map<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    let copied = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
    copied.into()
}

/// Returns the labels of all objects of a cluster. `app.kubernetes.io/instance` is omitted on purpose: Argo CD treats
/// objects with it as its own and prunes those not in Git, such as retained PVCs.
pub fn labels(cluster: &TaskStoreCluster) -> BTreeMap<String, String> {
    string_map([
        (label::APP_NAME, label::APP_NAME_VALUE),
        (label::MANAGED_BY, label::MANAGED_BY_VALUE),
        (label::CLUSTER, cluster_name(cluster)),
    ])
}

/// Returns the labels of a member's pod and volume, which hold its whole identity.
pub fn member_labels(
    cluster: &TaskStoreCluster,
    cluster_id: &str,
    member: MemberId,
) -> BTreeMap<String, String> {
    let mut labels = labels(cluster);
    labels.extend(string_map([
        (label::APP_COMPONENT, label::COMPONENT_MEMBER),
        (label::CLUSTER_ID, cluster_id),
        (label::INCARNATION, &member.incarnation().to_string()),
        (label::MEMBER_ID, &member.to_string()),
    ]));
    labels
}

pub fn member_selector(cluster: &TaskStoreCluster) -> BTreeMap<String, String> {
    string_map([
        (label::APP_COMPONENT, label::COMPONENT_MEMBER),
        (label::CLUSTER, cluster_name(cluster)),
    ])
}

pub fn metadata(cluster: &TaskStoreCluster, name: String) -> ObjectMeta {
    ObjectMeta {
        name: Some(name),
        namespace: cluster.metadata.namespace.clone(),
        labels: Some(labels(cluster)),
        owner_references: Some(vec![owner(cluster)]),
        ..ObjectMeta::default()
    }
}

/// Adds the user's labels and annotations without overwriting existing ones.
pub fn add_metadata(metadata: &mut ObjectMeta, more: &TemplateMetadata) {
    let add = |known: &mut Option<BTreeMap<String, String>>, more: &BTreeMap<String, String>| {
        for (key, value) in more {
            let known = known.get_or_insert_default();
            known.entry(key.clone()).or_insert(value.clone());
        }
    };
    add(&mut metadata.labels, &more.labels);
    add(&mut metadata.annotations, &more.annotations);
}

/// Whether `actual` has everything that `wanted` sets, ignoring fields that the API server defaults.
pub fn covers(actual: &Value, wanted: &Value) -> bool {
    match (actual, wanted) {
        (Value::Object(_), Value::Object(wanted)) => wanted
            .iter()
            .all(|(key, value)| covers(&actual[key], value)),
        (Value::Array(actual), Value::Array(wanted)) => {
            actual.len() == wanted.len() && actual.iter().zip(wanted).all(|(a, w)| covers(a, w))
        }
        (actual, wanted) => actual == wanted,
    }
}
