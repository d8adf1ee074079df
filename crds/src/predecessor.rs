//! Predecessors: other stores in a cluster's bucket that have its name and namespace.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const PREDECESSORS_MAX: usize = 64;
pub const PROBLEM_CHARS_MAX: usize = 512;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum WhenRecreated {
    #[default]
    Wait,
    StartEmpty,
    Restore,
}

/// A store in the bucket that has, or may have, this cluster's name and namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Predecessor {
    /// Cluster ID of the predecessor.
    #[schemars(length(max = 63))]
    pub cluster_id: String,
    /// When it last wrote to the bucket, as of the search.
    pub last_write: Time,
    /// Its latest incarnation.
    #[serde(default)]
    pub incarnation: u16,
    /// A log index that the bucket had reached in that incarnation.
    #[serde(default)]
    pub last_index: u64,
    /// Why it cannot be recovered or identified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = PROBLEM_CHARS_MAX))]
    pub problem: Option<String>,
}

/// The predecessor that `backup.whenRecreated: Restore` has chosen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChosenPredecessor {
    /// Cluster ID of the predecessor.
    #[schemars(length(max = 63))]
    pub cluster_id: String,
    /// Whether it was seen writing. This cluster then never takes over from it.
    #[serde(default)]
    pub alive: bool,
    /// Whether this cluster has yet to write its first backup. Until then it is not Ready.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_backup: bool,
}

/// The last search for predecessors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PredecessorSearch {
    /// Hash of the settings that the result applies to.
    #[schemars(length(max = 64))]
    pub settings: String,
    /// When the search started.
    pub started_at: Time,
    /// The other stores that were found, at most 64.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = PREDECESSORS_MAX))]
    pub found: Vec<Predecessor>,
}
