//! `status.divergence`: members that have applied the same log, but have different states.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::names::MemberId;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Divergence {
    /// When the operator first reported it.
    pub since: Time,
    /// A log index at which the sides had different states.
    pub index: u64,
    /// The last log index before that at which the sides are known to have been equal. Not set if none is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_equal_index: Option<u64>,
    /// The members, grouped by their state. The larger side is not necessarily the correct one.
    #[schemars(length(max = 16))]
    pub sides: Vec<Side>,
}

/// Members with the same state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Side {
    /// IDs of the members, in ascending order.
    #[schemars(with = "Vec<MemberId>", length(max = 32))]
    pub members: BTreeSet<MemberId>,
}
