//! The status that the operator reports. It holds only facts that change rarely; moving numbers are metrics.
//!
//! The operator also relies on `identity` and `operation`: it writes them before it acts, guarded by the object's
//! resourceVersion, so that the next operator can continue where one has died.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::destination::Lineage;
use crate::names::MemberId;
use crate::operation::{self, StoredOperation};
use crate::restore::RestoreUpto;

pub use crate::job::{OperationKind, Step};
pub use crate::operation::Operation;

/// What the operator last observed and did.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TaskStoreClusterStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Identity of the cluster. Written once, before the store is first initialized.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<Identity>,
    /// Pod of the current leader; absent while there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub leader: Option<String>,
    /// Raft's committed configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub membership: Option<Membership>,
    /// Every member that has a volume in use, ordered by id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["id"]))]
    pub members: Vec<MemberStatus>,
    /// Feature level of the store: the set of rules that all members apply. It rises once the version of every
    /// member supports the next level, and never falls. Versions that do not support it cannot start on these
    /// volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feature_level: Option<u32>,
    /// The operation in flight; absent when there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "operation::read")]
    #[schemars(with = "Option<StoredOperation>")]
    pub operation: Option<Operation>,
    /// When the latest replacements of lost members began, oldest first. `replacement.maxPerHour` counts them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 10))]
    pub replacements: Vec<Time>,
    /// When the operator last failed to move apart voters that share a node; it tries again a day later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spread_failed_at: Option<Time>,
    /// What the cluster was restored from; absent if it never was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored: Option<Restored>,
    /// What is left after the loss of a majority, and the nonce to continue from it; absent while a leader is
    /// known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<RecoveryOffer>,
    /// State of the cluster's own CA; absent unless the CA is being replaced or the spec has ever asked for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
    /// State of the backups; absent without `spec.backup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupStatus>,
    /// What the running pods were rendered from. A newer operator keeps rendering them the same way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<Template>,
    /// Short texts for kubectl's columns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<Summary>,
    /// Label selector of the members' pods, for the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub selector: Option<String>,
    /// Voters in the committed configuration.
    #[serde(default)]
    pub replicas: i32,
    /// Voters whose pod is Ready.
    #[serde(default)]
    pub ready_replicas: i32,
    /// The state of the cluster as conditions, each with a type, a reason and a message.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

/// Identity of a cluster: it is stamped on every disk and checked in every handshake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Identity {
    /// UID of the TaskStoreCluster that first initialized the store.
    #[schemars(length(max = 36))]
    pub cluster_id: String,
    /// Starts at 1; rises with every restore and every recovery from a lost majority.
    pub incarnation: u16,
    /// Member ids of the first voter set. `initialize` is called with exactly these.
    #[schemars(length(max = 7))]
    pub founders: Vec<MemberId>,
    /// Whether `initialize` is known to have succeeded.
    #[serde(default)]
    pub initialized: bool,
}

impl Identity {
    pub fn lineage(&self) -> Lineage {
        Lineage {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.incarnation,
        }
    }
}

/// A committed Raft configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Membership {
    /// Members that vote, ordered by id.
    #[serde(default)]
    #[schemars(with = "Vec<MemberId>", length(max = 16))]
    pub voters: BTreeSet<MemberId>,
    /// Members that receive the log and do not vote, ordered by id.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(with = "Vec<MemberId>", length(max = 16))]
    pub learners: BTreeSet<MemberId>,
    /// The outgoing voter set during a joint change; empty otherwise.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(with = "Vec<MemberId>", length(max = 16))]
    pub joint: BTreeSet<MemberId>,
    /// Log position of this configuration; the next change is guarded by it.
    pub log_id: LogId,
}

impl Membership {
    pub fn contains(&self, member: MemberId) -> bool {
        let sets = [&self.voters, &self.joint, &self.learners];
        sets.iter().any(|set| set.contains(&member))
    }

    pub fn is_joint(&self) -> bool {
        !self.joint.is_empty()
    }

    pub fn members(&self) -> BTreeSet<MemberId> {
        &(&self.voters | &self.joint) | &self.learners
    }
}

#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub struct LogId {
    /// Term of the leader that wrote the entry.
    pub term: u64,
    /// Position of the entry in the log.
    pub index: u64,
}

/// Status of one member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// Raft id: incarnation · 2³² + number; never reused.
    pub id: MemberId,
    /// Name of the member's pod. Its volume claim has the same name, unless a recovery gave it another member's
    /// volume.
    #[schemars(length(max = 63))]
    pub pod: String,
    /// UID of the one volume that this member is bound to for life.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 36))]
    pub pvc_uid: Option<String>,
    /// Node that the pod runs on, or last ran on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub node: Option<String>,
    /// Zone of that node, from the pod's topology label; absent when there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub zone: Option<String>,
    /// Role in the configuration: Joining, Learner, Voter or Leaving.
    pub role: Role,
    /// Health of the member, from its own report or the leader's.
    pub health: Health,
    /// Since when role and health are unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// Since when the member is continuously lost: the leader reports it as not alive, or its volume is missing.
    /// Absent while the member is healthy, and while there is no leader to report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_since: Option<Time>,
    /// Version of TaskStore that the member last reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub version: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Role {
    /// Has a volume, but is not yet part of the configuration.
    Joining,
    Learner,
    Voter,
    /// Removed from the configuration; its pod and volume are being removed.
    Leaving,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Health {
    /// Nobody has reported on the member. Unknown is never treated as dead.
    Unknown,
    /// The pod runs, but the member has not caught up since its start.
    Starting,
    CaughtUp,
    Lagging,
    Unreachable,
    /// The member refuses its own disk.
    Damaged,
    /// The member's version does not support the store's feature level. Its volume is undamaged.
    TooOld,
    /// The member found an empty directory instead of a formatted volume.
    Blank,
}

/// Returns the moment in whole seconds, as Kubernetes stores it, so that it equals the value read back later.
pub fn whole_seconds(unix_ms: i64) -> Time {
    let at = jiff::Timestamp::from_second(unix_ms.div_euclid(1_000));
    Time(at.unwrap_or(jiff::Timestamp::MAX))
}

/// Whether the second that Kubernetes wrote for a moment had ended at another moment. Kubernetes stores whole seconds,
/// so two moments within the same second cannot be ordered.
pub fn is_over(written: jiff::Timestamp, at: jiff::Timestamp) -> bool {
    written.as_second() < at.as_second()
}

/// What a restored cluster started with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Restored {
    /// The store that was backed up.
    pub parent: Lineage,
    /// The backup that was read.
    #[schemars(length(max = 253))]
    pub backup: String,
    /// The last log entry of that store that was restored.
    pub log_id: LogId,
    /// That store's time at this entry; later changes were not restored.
    pub restored_to: Time,
    /// Hash of the state at this entry, before it was adapted to this cluster.
    #[schemars(length(max = 64))]
    pub state_hash: String,
    /// Number of restored tasks.
    pub tasks: i64,
    /// Whether the bucket records this cluster's incarnation. If so, later restores from the bucket get a higher
    /// incarnation, and higher lease tokens. False where the bucket is read-only.
    #[serde(default)]
    pub claimed: bool,
    /// The `spec.upto` of the TaskStoreRestore that created this cluster or took it back; absent if it had none.
    #[serde(default, skip_serializing_if = "RestoreUpto::is_none")]
    pub upto: RestoreUpto,
    /// Name of the TaskStoreRestore that took this cluster back in place. Absent for a cluster that was created by one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub restore: Option<String>,
}

/// How the cluster's own CA is replaced by a new one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Tls {
    /// The last `spec.tls.rotate` that was carried out: the CA was created after it, and no older one is trusted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub rotated: Option<String>,
    /// The replacement in flight; the condition TLSReady says what it waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<Rotation>,
}

/// A replacement of the CA in flight: both CAs are trusted, and one of them signs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rotation {
    /// Which CA signs: OldSigns, then NewSigns.
    pub step: RotationStep,
    /// When this step was published in the ConfigMap that clients read the CA from.
    pub since: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RotationStep {
    OldSigns,
    NewSigns,
}

/// What is left of a cluster that has lost a majority of its voters. The operator does not act on it without the
/// user's consent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryOffer {
    /// Since when a majority is continuously missing.
    pub since: Time,
    /// The text that lets the cluster continue from `source` once it is set as `spec.recovery.acknowledge`. Absent
    /// at first, so that members that only restart can come back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub nonce: Option<String>,
    /// The survivor whose log reaches furthest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<MemberId>,
    /// Members that answer and can read their disks, ordered by id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub survivors: Vec<Survivor>,
    /// Members of the configuration that do not answer or cannot read their disks, ordered by id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub missing: Vec<MemberId>,
    /// An estimate, in words, of what is lost by continuing. It ignores the bucket, which may hold more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub loss_bound: Option<String>,
}

/// A surviving member, and how far its log reaches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Survivor {
    pub id: MemberId,
    /// The member's last log entry; only lost members can have later ones.
    pub last_log: LogId,
}

/// State of a cluster's backups. The operator also relies on the first four fields: it writes them before it acts
/// on them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupStatus {
    /// Hash of the last destination that a member has checked and found to grant every right that backups need.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub accepted: Option<String>,
    /// Every scheduled run up to this moment was made or made up for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduled_up_to: Option<Time>,
    /// The member that ships the log; absent while no member is assigned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shipper: Option<MemberId>,
    /// Since when the assigned members have failed to ship the log; absent while one ships it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unshipped_since: Option<Time>,
    /// When the newest backup was completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_success: Option<Time>,
    /// Result of the last drill.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_drill: Option<Drill>,
    /// When the last successful drill ended. Only a complete restore sets it, never an upload alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_verified: Option<Time>,
    /// The backup that the last successful drill restored. It is never pruned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub last_verified_backup: Option<String>,
    /// Start of the range in which a restore can go to any moment, except for `gaps`, while the log is shipped.
    /// Without log shipping, only the backups themselves can be restored, by name. Data from before a recovery, a
    /// restore in place or a change of destination stays in its own folder and can be restored from there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recoverable_from: Option<Time>,
    /// The latest moment that a restore can go to, written at most once a minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recoverable_to: Option<Time>,
    /// Gaps in the shipped log between these two moments, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 10))]
    pub gaps: Vec<LogGap>,
}

/// A gap in the shipped log. No restore can go to a moment between its ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LogGap {
    /// Time of the last log entry before the gap.
    pub from: Time,
    /// Time of the backup at which log shipping restarted.
    pub to: Time,
}

/// Result of a drill, which restores the contents of the bucket into a temporary pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Drill {
    /// When the drill's pod ended.
    pub ended_at: Time,
    /// Which backups were restored: a short form of the destination and the folder in it.
    #[schemars(length(max = 128))]
    pub about: String,
    /// Passed, Failed or Interrupted. An interrupted drill says nothing about the backups.
    pub outcome: DrillOutcome,
    /// Why the drill did not pass, with the faulty object in the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// What a restore would have produced at that moment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restorable: Option<Restored>,
    /// The older backup from which the log led to exactly the state of the newest one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub compared: Option<String>,
    /// The log object missing between the two newest backups, because of which they could not be compared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048))]
    pub gap: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DrillOutcome {
    Passed,
    Failed,
    Interrupted,
}

/// What the running pods were rendered from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Template {
    /// Revision of the operator's pod renderer.
    pub renderer_revision: u32,
    /// Hash of the rendered pod without its images.
    #[schemars(length(max = 64))]
    pub hash: String,
    /// Image of the member container in the first pod.
    #[schemars(length(max = 512))]
    pub image: String,
}

/// Short texts for kubectl's columns.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// Healthy voters out of all voters, like `2/3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub members: Option<String>,
    /// The version of all members, or the lowest and the highest one, like `0.1.0-0.2.0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 130))]
    pub version: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_is_the_same_after_it_was_written() {
        for unix_ms in [0, 1, 999, 1_769_860_800_123, -1] {
            let moment = whole_seconds(unix_ms);
            let written = serde_json::to_string(&moment).expect("a time is JSON");
            let read: Time = serde_json::from_str(&written).expect("it was written");
            assert_eq!(read, moment, "{unix_ms}");
            assert!(moment.0.as_millisecond() <= unix_ms, "never later");
        }
    }
}
