//! The TaskStoreCluster status. It holds only facts that rarely change; anything else is a metric.
//!
//! `identity` and `operation` are also the operator's write-ahead state. It writes them before acting, guarded by the
//! resourceVersion, so that another operator can resume after a crash.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::access::DefaultAccess;
use crate::autoscaling::AutoscalingStatus;
use crate::capacity::CapacityStatus;
use crate::catch_up::CatchUp;
use crate::destination::{Lineage, SecretName};
use crate::divergence::Divergence;
use crate::names::MemberId;
use crate::operation::{self, StoredOperation};
use crate::predecessor::{ChosenPredecessor, PredecessorSearch};
use crate::release::Release;
use crate::split::{Ownership, PATTERNS_MAX};
use crate::standby::StandbyStatus;
use crate::time::RestoreUpto;

pub use crate::job::{OperationKind, Step};
pub use crate::operation::Operation;

/// Observed state of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TaskStoreClusterStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Identity of the cluster. Written once, before the store is first initialized.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<Identity>,
    /// Pod of the current leader. Not set while there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub leader: Option<String>,
    /// The committed Raft configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub membership: Option<Membership>,
    /// All members that have a volume in use, ordered by ID.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["id"]))]
    pub members: Vec<MemberStatus>,
    /// Feature level of the store. It increases when an upgrade is finalized, and never decreases. Versions that do not
    /// support it cannot start on these volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feature_level: Option<u32>,
    /// Set while every member supports a higher feature level than the store uses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Upgrade>,
    /// The memory and storage budgets and their use. Use is rounded down by up to 1/64 of the
    /// budget or 1Mi, and updated at most every 30 seconds. Metrics have the exact values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<CapacityStatus>,
    /// The sizes that autoscaling has chosen. Not set while those of the spec are in effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub autoscaling: Option<AutoscalingStatus>,
    /// The largest size that a member's volume has reached. `spec.storage.size` can be lowered to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume_size: Option<Quantity>,
    /// The operation in progress, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "operation::read")]
    #[schemars(with = "Option<StoredOperation>")]
    pub operation: Option<Operation>,
    /// Start times of recent replacements, oldest first. Used to enforce `replacement.maxPerHour`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 10))]
    pub replacements: Vec<Time>,
    /// Whether the last replacement of a lost voter was rolled back after it had reserved a new member. Drains then get
    /// no more replacements than `replacement.maxPerHour`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub last_replacement_failed: bool,
    /// When the operator last failed to separate voters that share a node or a zone. It retries a day later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spread_failed_at: Option<Time>,
    /// What the cluster was restored from, if it was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored: Option<Restored>,
    /// The keys that the store's data has been encrypted with in a bucket. They apply if `backup.destination` has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption_keys: Option<SecretName>,
    /// The store that this cluster recovers, or has recovered, because of `backup.whenRecreated`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub predecessor: Option<ChosenPredecessor>,
    /// State of a standby, until it is promoted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<StandbyStatus>,
    /// Cluster ID of the standby that has taken over the whole store. Set once the store is sealed, which is final.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub successor: Option<String>,
    /// Cluster ID of the store that has recovered this one from the bucket, while this one was not sealed. This is final.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub superseded_by: Option<String>,
    /// The store namespaces that this store serves, and where the others have moved. Set once it has taken part in a
    /// split.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<Ownership>,
    /// After quorum loss: the surviving members, and the code that confirms recovery. Not set while there is a leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<RecoveryOffer>,
    /// Set once members are found to have different states. It stays until the members of only one side remain, and the
    /// voters agree.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub divergence: Option<Divergence>,
    /// The log entry that a member was replaying when it crashed. Set until that member has caught up or its pod is
    /// replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replay_crash: Option<ReplayCrash>,
    /// The default access that is in effect. Not set while a store that was created open by an earlier version is still
    /// open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_access: Option<DefaultAccess>,
    /// State of CA rotation. Set during a rotation, and after one was requested in the spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
    /// State of the backups. Set only with `spec.backup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupStatus>,
    /// What the running pods were rendered from. A newer operator keeps rendering them the same way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<Template>,
    /// Values for the columns of `kubectl get`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<Summary>,
    /// Label selector of the members' pods and the app pods, for the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub selector: Option<String>,
    /// Number of voters in the committed configuration, plus the app pods.
    #[serde(default)]
    pub replicas: i32,
    /// Number of voters whose pod is Ready, plus the app pods that are Ready.
    #[serde(default)]
    pub ready_replicas: i32,
    /// The pods that run the app without a member. Only with `spec.members`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app_pods: Option<AppPodCounts>,
    /// Set while a change of the app in sidecar mode is rolling out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<Release>,
    /// Current conditions of the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

/// The share of app pods in `replicas` and `readyReplicas`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AppPodCounts {
    /// Number of app pods that exist and are not terminating.
    pub replicas: i32,
    /// Number of app pods that are Ready.
    pub ready_replicas: i32,
}

/// An upgrade that can still be reverted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Upgrade {
    /// Highest feature level that every member supports.
    pub available_level: u32,
    /// When the store moves to that level. Not set while `spec.featureLevel` holds it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finalize_at: Option<Time>,
    /// The `spec.image` of this upgrade. Another image restarts the timer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub image: Option<String>,
}

/// Identity of a cluster: it is stamped on every disk and checked in every handshake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Identity {
    /// UID of the TaskStoreCluster that first initialized the store.
    #[schemars(length(max = 36))]
    pub cluster_id: String,
    /// The cluster's epoch. It starts at 1 and increases with every restore and every recovery from quorum loss.
    pub incarnation: u16,
    /// IDs of the initial voters.
    #[schemars(length(max = 7))]
    pub founders: Vec<MemberId>,
    /// Whether the Raft cluster is known to be initialized.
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
    /// IDs of the voting members, in ascending order.
    #[serde(default)]
    #[schemars(with = "Vec<MemberId>", length(max = 16))]
    pub voters: BTreeSet<MemberId>,
    /// IDs of members that replicate the log but do not vote, in ascending order.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(with = "Vec<MemberId>", length(max = 16))]
    pub learners: BTreeSet<MemberId>,
    /// The outgoing voters during joint consensus.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(with = "Vec<MemberId>", length(max = 16))]
    pub joint: BTreeSet<MemberId>,
    /// Log position of this configuration. The next membership change is conditional on it.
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
    /// Raft ID: incarnation · 2³² + number. Never reused.
    pub id: MemberId,
    /// Name of the member's pod. Its PVC has the same name, unless it took over another member's volume in a recovery.
    #[schemars(length(max = 63))]
    pub pod: String,
    /// UID of the PVC that this member is permanently bound to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 36))]
    pub pvc_uid: Option<String>,
    /// Node that the pod runs on, or last ran on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub node: Option<String>,
    /// Zone of that node, from its own or the pod's topology label.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub zone: Option<String>,
    /// Role in the configuration: Joining, Learner, Voter or Leaving.
    pub role: Role,
    /// Health of the member, as reported by itself or by the leader.
    pub health: Health,
    /// Progress of the member while it is `Lagging`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub catch_up: Option<CatchUp>,
    /// True from when a call to the member's disk has taken 2 s, or a write of a snapshot or restore 10 s, until 30 s
    /// after it returns.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disk_stalled: bool,
    /// True while a sync or write to the member's disk has not returned for 30 s.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disk_hung: bool,
    /// When the role or health last changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// Since when the leader has reported the member down or too slow, or its volume has been missing or stalled. Not set
    /// while the member is healthy, or after a minute without a leader or a healthy quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_since: Option<Time>,
    /// Since when the loss cannot be confirmed, for example because there is no leader. The member is not replaced
    /// meanwhile, and `lostSince` is cleared after a minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss_unconfirmed_since: Option<Time>,
    /// Image that a lost or evicted pod returns with. Not set with `spec.image`, or while a rolling update is due to
    /// restart the member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub image: Option<String>,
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
    /// Removed from the configuration. Its pod and volume are being cleaned up.
    Leaving,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Health {
    /// There is no report on the member. This is never treated as a failure.
    Unknown,
    /// The pod is running, but the member has not caught up since it started.
    Starting,
    CaughtUp,
    Lagging,
    Unreachable,
    /// The member found its data corrupt or unusable.
    Damaged,
    /// The member's version does not support the store's feature level. Its volume is intact.
    TooOld,
    /// The member found an empty directory instead of a formatted volume.
    Blank,
}

/// Whether `written` is certainly before `at`. Kubernetes stores whole seconds, so times within one second cannot be
/// ordered.
pub fn is_before(written: jiff::Timestamp, at: jiff::Timestamp) -> bool {
    written.as_second() < at.as_second()
}

/// What a restored cluster started with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Restored {
    /// Identity of the store that was backed up.
    pub parent: Lineage,
    /// Name of the backup that was restored.
    #[schemars(length(max = 253))]
    pub backup: String,
    /// The last log entry that was restored.
    pub log_id: LogId,
    /// The restore point: the source store's time at that entry.
    pub restored_to: Time,
    /// Hash of the state at that entry, before it was adapted to this cluster.
    #[schemars(length(max = 64))]
    pub state_hash: String,
    /// Number of restored tasks.
    pub tasks: i64,
    /// Whether this cluster's incarnation is recorded in the bucket, so that later restores get a higher incarnation
    /// and higher lease tokens. False if the bucket is read-only.
    #[serde(default)]
    pub claimed: bool,
    /// Whether the source store was sealed at that entry, so that no acknowledged write was lost. Only a promoted
    /// standby sets this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lossless: bool,
    /// Whether the source store had access rules. They are never restored: those of the spec replace them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub had_access_rules: bool,
    /// The `spec.upto` of the TaskStoreRestore, if it had one.
    #[serde(default, skip_serializing_if = "RestoreUpto::is_none")]
    pub upto: RestoreUpto,
    /// The `spec.source.follow.namespaces` of the TaskStoreRestore, if it had them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = PATTERNS_MAX), inner(length(max = 64)))]
    pub namespaces: Option<Vec<String>>,
    /// Name of the TaskStoreRestore. Set only for an in-place restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub restore: Option<String>,
}

/// State of CA rotation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Tls {
    /// The last `spec.tls.rotate` value that was completed. No CA from before it is trusted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub rotated: Option<String>,
    /// The rotation in progress. The TLSReady condition reports what it is waiting for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<Rotation>,
}

/// A CA rotation in progress: both CAs are trusted, and one of them signs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rotation {
    /// Which CA signs: OldSigns, then NewSigns.
    pub step: RotationStep,
    /// When this step was published in the clients' CA ConfigMap.
    pub since: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RotationStep {
    OldSigns,
    NewSigns,
}

/// What remains after quorum loss. The operator does not recover without confirmation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryOffer {
    /// When the cluster lost its quorum.
    pub since: Time,
    /// The code that confirms recovery from `source`: copy it to `spec.recovery.acknowledge`. It appears after a delay,
    /// so that restarting members can come back first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub nonce: Option<String>,
    /// ID of the survivor with the most recent log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<MemberId>,
    /// Members that are reachable and can read their data, ordered by ID.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub survivors: Vec<Survivor>,
    /// IDs of members that are unreachable or cannot read their data, in ascending order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub missing: Vec<MemberId>,
    /// Human-readable estimate of the data that recovery would lose. It ignores backups, which may hold more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub loss_bound: Option<String>,
}

/// A surviving member and the end of its log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Survivor {
    pub id: MemberId,
    /// The member's last log entry. Only lost members can have later ones.
    pub last_log: LogId,
}

/// A crash during the replay of a member's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReplayCrash {
    /// Name of the entry, in the format of `spec.recovery.stopBefore`.
    #[schemars(length(max = 64))]
    pub entry: String,
    /// ID of the first container that was seen to crash on it.
    #[schemars(length(max = 253))]
    pub container: String,
    /// Whether another container has crashed on the same entry. One crash can be a coincidence.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeated: bool,
}

/// State of a cluster's backups. The operator writes the first four fields before acting on them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupStatus {
    /// Hash of the last destination on which a member verified all required permissions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub accepted: Option<String>,
    /// All scheduled runs up to this time have been started or caught up on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduled_up_to: Option<Time>,
    /// ID of the member that ships the log, if one is assigned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shipper: Option<MemberId>,
    /// Since when log shipping has been failing. Not set while it works.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unshipped_since: Option<Time>,
    /// When the newest backup completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_success: Option<Time>,
    /// Result of the last restore test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_drill: Option<Drill>,
    /// When a restore test last passed. Uploading a backup does not set this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_verified: Option<Time>,
    /// The backup that the last successful restore test used. Retention never deletes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub last_verified_backup: Option<String>,
    /// Start of the point-in-time restore window, which may have `gaps`. Without log shipping, only whole backups can
    /// be restored, by name. Data from before a recovery, an in-place restore or a destination change stays in its own
    /// directory and can be restored from there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recoverable_from: Option<Time>,
    /// End of the point-in-time restore window. Updated at most once a minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recoverable_to: Option<Time>,
    /// Gaps in the restore window, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 10))]
    pub gaps: Vec<LogGap>,
    /// The last search for other stores with this name and namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub predecessors: Option<PredecessorSearch>,
}

/// A gap in the shipped log. No point in time inside it can be restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LogGap {
    /// Time of the last log entry before the gap.
    pub from: Time,
    /// Time of the backup at which log shipping restarted.
    pub to: Time,
}

/// Result of a restore test (drill), which restores the newest backup in a temporary pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Drill {
    /// When the test's pod terminated.
    pub ended_at: Time,
    /// Which backups were tested: a digest of the destination, and the directory in it.
    #[schemars(length(max = 128))]
    pub about: String,
    /// Passed, Failed or Interrupted. An interrupted test says nothing about the backups.
    pub outcome: DrillOutcome,
    /// Why the test did not pass, including the offending object in the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// What a restore would have produced at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restorable: Option<Restored>,
    /// The older backup from which replaying the log reproduced the newest one exactly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub compared: Option<String>,
    /// The missing log object that prevented comparing the two newest backups.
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
    /// Hash of the spec fields that shape the pods.
    #[schemars(length(max = 64))]
    pub hash: String,
    /// Image of the member container in the first pod.
    #[schemars(length(max = 512))]
    pub image: String,
}

/// Values for the columns of `kubectl get`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// Healthy voters out of all voters, such as `2/3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub members: Option<String>,
    /// In sidecar mode, pods whose app is Ready out of the desired pods, such as `9/10`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 24))]
    pub app: Option<String>,
    /// Reason of the Degraded condition, while that is `True`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub degraded: Option<String>,
    /// How much of the fuller budget is in use, excluding history, such as `40%`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 24))]
    pub used: Option<String>,
    /// The members' version, or the range of versions, such as `0.1.0-0.2.0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 130))]
    pub version: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::whole_seconds;

    #[test]
    fn whole_seconds_round_trip() {
        for unix_ms in [0, 1, 999, 1_769_860_800_123, -1] {
            let moment = whole_seconds(unix_ms);
            let written = serde_json::to_string(&moment).expect("a time is JSON");
            let read: Time = serde_json::from_str(&written).expect("it was written");
            assert_eq!(read, moment, "{unix_ms}");
            assert!(moment.0.as_millisecond() <= unix_ms, "never later");
        }
    }
}
