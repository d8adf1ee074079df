//! `spec.autoscaling` and `status.autoscaling`.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::duration;

/// Grows the members' memory and volumes before the store is full.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Autoscaling {
    /// Highest memory limit of a member, from `resources.limits.memory` up to 16Gi. The memory request grows by as
    /// many bytes as the limit. Memory does not grow without it. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_memory: Option<Quantity>,

    /// Largest volume of a member, from `storage.size` up to 100Gi plus three times `storage.logBudget`. Volumes never
    /// shrink. They do not grow without it. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_storage: Option<Quantity>,

    /// How long the data must have been small before a rolling update halves the memory, from 1m to 8760h. A single
    /// member never scales down by itself. Defaults to 24h. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 18))]
    pub scale_down_after: Option<String>,
}

impl Autoscaling {
    /// `None` if the duration is invalid.
    pub fn scale_down_after_seconds(&self) -> Option<u64> {
        duration::seconds(self.scale_down_after.as_deref().unwrap_or("24h"))
    }
}

/// The sizes that autoscaling has chosen.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AutoscalingStatus {
    /// The memory limit of each member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<ScaledSize>,
    /// The size of each volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<ScaledSize>,
    /// Since when the data has been small enough for half the memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub underused_since: Option<Time>,
    /// The last scale-down, while a restore test may still replay the log from before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scaled_down: Option<ScaleDown>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScaledSize {
    /// The size in effect, which new members get. Not set while that is the size in the spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current: Option<Quantity>,
    /// The size that the members are growing to. It takes effect once every voter has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<Quantity>,
    /// When `current` or `target` last changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// Set while the operator waits after a larger member could not be had.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<GrowthFailure>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GrowthFailure {
    /// Why the last attempt failed.
    #[schemars(length(max = 4096))]
    pub message: String,
    /// When the operator tries to replace a member again.
    pub retry_at: Time,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ScaleDown {
    /// The memory limit before, which restore tests keep.
    pub from: Quantity,
    /// When the limit was lowered.
    pub at: Time,
}
