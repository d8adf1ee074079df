//! `spec.env`: environment variables of the members.

use k8s_openapi::api::core::v1::EnvVarSource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An environment variable, as in a pod.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EnvVar {
    /// Name of the environment variable. Required.
    #[schemars(
        length(min = 1, max = 253),
        regex(pattern = r"^[A-Za-z_][0-9A-Za-z_]*$")
    )]
    pub name: String,

    /// Literal value. Anyone who can read the cluster can read it, so use `valueFrom` for credentials. Optional.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 8192))]
    pub value: Option<String>,

    /// Source of the value, such as a key of a Secret or ConfigMap. It is read when the container starts. Optional.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_from: Option<EnvVarSource>,
}
