//! `spec.template`: the pod template of sidecar mode.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PodSpec;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The pod in which each member runs next to your containers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PodTemplate {
    /// Labels and annotations of the pods.
    #[serde(default, skip_serializing_if = "TemplateMetadata::is_empty")]
    pub metadata: TemplateMetadata,

    /// A Kubernetes pod spec with at least one container. `serviceAccountName` replaces the members' ServiceAccount,
    /// and its token is mounted as you specify. Reserved for the member: the container name `taskstore`, the ports 7400
    /// to 7403, and the volume names `data`, `tls`, `taskstore-ca`, `taskstore-clients-ca`, `taskstore-backup`,
    /// `taskstore-backup-keys`, `taskstore-backup-folder`, `taskstore-volume-size` and `taskstore-member-tokens`. Not
    /// allowed: hostNetwork, hostPID, nodeName, shareProcessNamespace, activeDeadlineSeconds, hostname,
    /// hostnameOverride, subdomain, setHostnameAsFQDN, serviceAccount, a dnsPolicy other than ClusterFirst, and a
    /// restartPolicy other than Always. Required. Mutable: triggers a rolling update. If only your images change, only
    /// those containers restart.
    #[schemars(schema_with = "open_object")]
    pub spec: Map<String, Value>,
}

/// Additional labels and annotations for the pods.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TemplateMetadata {
    /// Pod labels, at most 64. The prefix `taskstore.dev/` and `app.kubernetes.io/component` are reserved. Only
    /// `template` may set `app.kubernetes.io/name`, and `app.kubernetes.io/managed-by` always names the operator.
    /// Optional. Mutable: triggers a rolling update.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,

    /// Pod annotations: at most 64, of up to 1024 characters each. The prefix `taskstore.dev/` is reserved. Optional.
    /// Mutable: triggers a rolling update.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodSpecError {
    /// Path of the field below `spec.template.spec`.
    pub path: String,
    pub why: String,
}

impl TemplateMetadata {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl PodTemplate {
    pub fn pod_spec(&self) -> Result<PodSpec, PodSpecError> {
        serde_path_to_error::deserialize(Value::Object(self.spec.clone())).map_err(|error| {
            PodSpecError {
                path: error.path().to_string(),
                why: error.into_inner().to_string(),
            }
        })
    }
}

/// The schema of an object with arbitrary fields. The API server preserves unknown fields, so that
/// [`crate::validate()`] can reject them with a clear message.
pub(crate) fn open_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "x-kubernetes-preserve-unknown-fields": true
    })
}
