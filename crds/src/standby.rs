//! A standby: a restore that follows another store's bucket until it is promoted.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::destination::Destination;
use crate::split::PATTERNS_MAX;

pub const DRAIN_SECONDS_MAX: u64 = 3600;

/// The primary that a standby follows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FollowSource {
    /// The primary's bucket, with the settings of its `spec.backup.destination`. Promotion needs write permission.
    pub destination: Destination,

    /// The primary's `status.identity.clusterId`. Required. Immutable.
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[0-9A-Za-z-]+$"))]
    pub cluster_id: String,

    /// Splits the primary: the standby takes over only these store namespaces, and the primary keeps the others. 1 to
    /// 64 names. A trailing `*` matches any suffix. Defaults to the whole store. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = PATTERNS_MAX), inner(length(max = 64)))]
    pub namespaces: Option<Vec<String>>,

    /// Promotes the standby. Switchover seals the primary first and loses nothing, but waits for it indefinitely.
    /// Failover waits 30 seconds for the seal, then takes what the bucket has. ForcedFailover also gives up the part
    /// of the log that cannot be read. Defaults to Never. Mutable, but only in the order Never, Switchover, Failover,
    /// ForcedFailover.
    #[serde(default)]
    pub promote: Promote,

    /// How long a switchover waits for running tasks before it seals the primary, at most 1h. No task is claimed in
    /// that time, and tasks that outlast it run again. A split drains only its own namespaces. Defaults to 30s.
    /// Immutable.
    #[serde(default = "default_drain")]
    #[schemars(length(min = 1, max = 16))]
    pub drain: String,
}

impl FollowSource {
    /// Whether both take over the same namespaces of the same primary.
    pub fn takes_same_data(&self, other: &Self) -> bool {
        self.cluster_id == other.cluster_id
            && self.destination == other.destination
            && self.namespaces == other.namespaces
    }
}

fn default_drain() -> String {
    "30s".into()
}

/// Ordered by urgency.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum Promote {
    #[default]
    Never,
    Switchover,
    Failover,
    ForcedFailover,
}

/// The last log entry that a standby has applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StandbyPosition {
    /// Index of the entry in the primary's log.
    pub index: u64,
    /// The primary's time at that entry. An idle primary writes an entry every 30 seconds.
    pub time: Time,
}

/// State of a standby. It is removed when the promoted store starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StandbyStatus {
    /// A copy of the TaskStoreRestore's `spec.source.follow`, so that a promotion completes even if that object is
    /// deleted.
    pub follow: FollowSource,
    /// The last log entry applied. Not set until the first backup is loaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied: Option<StandbyPosition>,
}
