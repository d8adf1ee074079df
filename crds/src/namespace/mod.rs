//! TaskStoreNamespace: the queues and schedules of one store namespace.

#![allow(
    clippy::duplicated_attributes,
    reason = "every printcolumn repeats the same keys"
)]

mod schema;

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use settings::Values;

use crate::destination::Lineage;

/// Removed items that status remembers.
pub const REMOVED_MAX: usize = 1_000;
pub const ERRORS_MAX: usize = 50;
/// Room for several versions of a spec, if applying them keeps failing halfway.
const INVENTORY_MAX: usize = 10_000;
pub const GRANTS_MAX: usize = 4_096;
/// A Kubernetes namespace or the name of a TaskStoreCluster.
const LABEL_PATTERN: &str = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$";
/// The name of an object.
const SUBDOMAIN_PATTERN: &str = "^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$";

/// The queues and schedules, and the store that has them.
#[derive(CustomResource, Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "taskstore.dev",
    version = "v1alpha1",
    kind = "TaskStoreNamespace",
    plural = "taskstorenamespaces",
    shortname = "tsn",
    category = "taskstore",
    namespaced,
    status = "TaskStoreNamespaceStatus",
    derive = "PartialEq",
    annotation("helm.sh/resource-policy", "keep"),
    doc = "The queue settings and schedules of the store namespace with this name. Deleting this object leaves them in the store.",
    printcolumn(
        name = "Cluster",
        type_ = "string",
        description = "The TaskStoreCluster",
        json_path = ".spec.cluster.name"
    ),
    printcolumn(
        name = "Cluster-Namespace",
        type_ = "string",
        description = "Its Kubernetes namespace, if that is another one",
        json_path = ".spec.cluster.namespace"
    ),
    printcolumn(
        name = "Ready",
        type_ = "string",
        description = "Whether there is nothing left to apply",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(
        name = "Status",
        type_ = "string",
        description = "Applied, or the reason why not",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    ),
    printcolumn(
        name = "Paused",
        type_ = "boolean",
        description = "Whether the schedules are paused, because the grant was revoked",
        json_path = ".status.revoked"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].message",
        priority = 1
    )
)]
pub struct TaskStoreNamespaceSpec {
    /// The store. Required. Immutable.
    pub cluster: ClusterRef,

    /// Queue settings, by queue name. An omitted setting is reset to its default, and so is a queue that is removed
    /// from here. Other queues are left alone. Optional. Mutable.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::queues")]
    pub queues: BTreeMap<String, Values>,

    /// Schedules, by name. A schedule that is removed from here is deleted. Other schedules are left alone. Optional.
    /// Mutable.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::schedules")]
    pub schedules: BTreeMap<String, Values>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterRef {
    /// Name of the TaskStoreCluster. Required. Immutable.
    #[schemars(length(min = 1, max = 46), regex(pattern = LABEL_PATTERN))]
    pub name: String,

    /// Its Kubernetes namespace. A cluster in another one must list this object in `spec.grants`. Defaults to the
    /// namespace of this object. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = LABEL_PATTERN))]
    pub namespace: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Grant {
    /// The store namespace, which is also the name of its TaskStoreNamespace. Required.
    #[schemars(length(min = 1, max = 63), regex(pattern = SUBDOMAIN_PATTERN))]
    pub namespace: String,

    /// The Kubernetes namespace that may declare it. Required.
    #[schemars(length(min = 1, max = 63), regex(pattern = LABEL_PATTERN))]
    pub to: String,
}

/// What has been applied.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TaskStoreNamespaceStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// Name of the ConfigMap whose `ca.crt` has the CA that clients trust. It is in the namespace of this object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_config_map: Option<String>,

    /// The first 50 queues and schedules that the store has rejected, or that have to wait.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = ERRORS_MAX))]
    pub errors: Vec<ItemError>,

    /// The declared schedules that are paused, by the spec or by hand.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = INVENTORY_MAX))]
    pub paused_schedules: Vec<String>,

    /// The queues and schedules that this object manages, and the last 1,000 that it has removed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = INVENTORY_MAX))]
    pub inventory: Vec<Entry>,

    /// The store that the spec was last applied to. A restore changes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied_to: Option<Lineage>,

    /// Whether the schedules have been paused, because this object no longer owns the store namespace.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub revoked: bool,

    /// Ready, Reconciling and Stalled, as kstatus defines them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum ItemKind {
    Queue,
    Schedule,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Entry {
    /// Whether it is a queue or a schedule.
    pub kind: ItemKind,
    /// Name of the queue or schedule.
    pub name: String,
    /// Whether it has been reset or deleted. That is repeated after a restore.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub removed: bool,
    /// Whether this object has paused it. Unlike a manual pause, that ends when the spec no longer asks for it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ItemError {
    /// Whether it is a queue or a schedule.
    pub kind: ItemKind,
    /// Name of the queue or schedule.
    pub name: String,
    /// Why it is not applied.
    pub message: String,
}

impl std::fmt::Display for ItemKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Queue => "queue",
            Self::Schedule => "schedule",
        })
    }
}
