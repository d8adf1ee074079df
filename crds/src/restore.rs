//! TaskStoreRestore: restores a backup, optionally to a point in time, into a new cluster or in place.

#![allow(
    clippy::duplicated_attributes,
    reason = "every printcolumn repeats the same keys"
)]

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::conditions::{ConditionType, Kstatus, Reason, remove, set_phase};
use crate::destination::{Destination, Lineage};
use crate::standby::{FollowSource, StandbyPosition};
use crate::status::Restored;
use crate::template::open_object;
use crate::time::RestoreUpto;

/// What to restore, up to which point, and into which cluster. Immutable, except for `source.follow.promote`.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "taskstore.dev",
    version = "v1alpha1",
    kind = "TaskStoreRestore",
    plural = "taskstorerestores",
    shortname = "tsr",
    category = "taskstore",
    namespaced,
    status = "TaskStoreRestoreStatus",
    derive = "PartialEq",
    annotation("helm.sh/resource-policy", "keep"),
    doc = "Restores a backup, optionally to a point in time, into a new TaskStoreCluster or in place into an existing one. With source.follow, the new cluster is a standby until it is promoted.",
    printcolumn(
        name = "Cluster",
        type_ = "string",
        description = "The TaskStoreCluster to restore into",
        json_path = ".spec.cluster.name"
    ),
    printcolumn(
        name = "Phase",
        type_ = "string",
        description = "Progress of the restore",
        json_path = ".status.phase"
    ),
    printcolumn(
        name = "Lag",
        type_ = "date",
        description = "Age of the last log entry that a standby has applied",
        json_path = ".status.standby.time"
    ),
    printcolumn(
        name = "Restored-To",
        type_ = "date",
        description = "Point in time that was restored",
        json_path = ".status.restored.restoredTo"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct TaskStoreRestoreSpec {
    /// The data to restore. Set exactly one of `backup`, `bucket` and `follow`.
    pub source: RestoreSource,

    /// Target of a point-in-time restore. Set at most one of `index` and `time`. Defaults to the end of the shipped
    /// log, or to its first gap after the backup; `status.restored` shows the point reached. Required for an in-place
    /// restore of a serving cluster from its own backups, where `time` must not be later than the newest entry in the
    /// bucket.
    #[serde(default)]
    pub upto: RestoreUpto,

    /// The cluster to restore into. Set exactly one of `spec` (a new cluster) and `inPlace` (an existing one). The
    /// restored cluster gets a new identity, and rejects members, certificates and lease tokens of both the source
    /// cluster and the cluster it replaces.
    pub cluster: RestoredCluster,
}

impl TaskStoreRestoreSpec {
    /// Returns the spec that the new cluster is created with.
    pub fn cluster_spec(&self) -> Map<String, Value> {
        let mut spec = self.cluster.spec.clone().unwrap_or_default();
        if self.cluster.start_app || self.source.follow.is_some() {
            return spec;
        }
        let template = spec.remove("template").unwrap_or_default();
        // The members' access to the bucket may depend on it.
        let account = template.pointer("/spec/serviceAccountName").cloned();
        spec.extend(account.map(|account| ("serviceAccountName".into(), account)));
        let members = spec.remove("members");
        spec.extend(members.map(|members| ("replicas".into(), members)));
        spec.remove("strategy");
        spec
    }

    /// Whether `restored` is the result that this spec requests.
    pub fn is_satisfied_by(&self, restored: &Restored) -> bool {
        let is_backup =
            |name: &Option<String>| name.as_ref().is_none_or(|name| *name == restored.backup);
        let is_source = match (&self.source.bucket, &self.source.follow) {
            (Some(bucket), _) => bucket.lineage == restored.parent && is_backup(&bucket.backup),
            (_, Some(follow)) => {
                follow.cluster_id == restored.parent.cluster_id
                    && follow.namespaces == restored.namespaces
            }
            (None, None) => is_backup(&self.source.backup),
        };
        is_source && self.upto.recorded() == restored.upto
    }
}

/// The data to restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreSource {
    /// Name of a completed TaskStoreBackup in the same namespace. Optional. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 1, max = 253),
        regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$")
    )]
    pub backup: Option<String>,

    /// Restores directly from a bucket, for disaster recovery when the original Kubernetes cluster is gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket: Option<BucketSource>,

    /// Makes the new cluster a standby, which follows a primary's bucket until it is promoted. Not allowed with `upto`
    /// or `cluster.inPlace`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follow: Option<FollowSource>,
}

/// The backups of one store in a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BucketSource {
    /// The bucket, with the settings that the source cluster used. Read and list permissions are enough. Without write
    /// permission, however, a cluster that still uses the bucket cannot see this restore and may delete the backups it
    /// is reading.
    pub destination: Destination,

    /// Identity of the store whose backups are restored.
    pub lineage: Lineage,

    /// Name of the backup to start from. Defaults to the newest one that is not later than `upto`. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 1, max = 253),
        regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$")
    )]
    pub backup: Option<String>,
}

/// The cluster to restore into.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoredCluster {
    /// Name of the TaskStoreCluster in the same namespace. It must not exist yet with `spec`, and must exist with
    /// `inPlace`. Required. Immutable.
    #[schemars(length(min = 1, max = 46))]
    pub name: String,

    /// Spec of the new TaskStoreCluster, which can be empty. Optional. Immutable, but the created cluster can be edited
    /// as usual.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "open_object")]
    pub spec: Option<Map<String, Value>>,

    /// Whether the new cluster runs the app in `spec.template`. Otherwise it is created without `template`, `members`
    /// and `strategy`, so that no worker runs the restored tasks again by accident. A standby keeps them, and starts the
    /// app once it is promoted. Defaults to false. Immutable.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub start_app: bool,

    /// Restores an existing cluster in place. It keeps serving until the restored data is ready, then loses every write
    /// after the restore point. Its old volumes are retained. Optional. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_place: Option<InPlace>,
}

/// Settings of an in-place restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InPlace {
    /// The cluster's current `status.identity`, as a guard against restoring the wrong cluster. Required. Immutable.
    pub identity: Lineage,

    /// Backs the cluster up to its `spec.backup` destination just before stopping it, and does not proceed without that
    /// backup. Must be false after quorum loss, when no backup can be taken. Defaults to true. Immutable.
    #[serde(default = "default_safety_backup")]
    pub safety_backup: bool,
}

fn default_safety_backup() -> bool {
    true
}

/// Progress and result of a restore.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TaskStoreRestoreStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// Pending, Restoring, Starting, Completed or Failed. The last two are terminal. An in-place restore also passes
    /// through BackingUp and Stopping before Starting, and deleting it before Stopping leaves the cluster unchanged.
    /// A standby passes through Following and Promoting before Starting.
    #[serde(default)]
    pub phase: RestorePhase,

    /// What the restore is waiting for, or why it failed, including the offending object in the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,

    /// The bucket and backup that `spec.source` resolved to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<BucketSource>,

    /// The last log entry that a standby has applied. Not set after its promotion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<StandbyPosition>,

    /// UID of the TaskStoreCluster that was created or restored in place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 36))]
    pub cluster_uid: Option<String>,

    /// What was restored. For an in-place restore, this is set before anything is stopped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored: Option<Restored>,

    /// When the cluster was created, or when its first member started to read the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,

    /// When the restored cluster started serving.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<Time>,

    /// Ready: the cluster is serving the restored data. Reconciling: the restore is in progress. Stalled: it failed.
    /// TakeoverReady and Unprotected are copied from the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

impl TaskStoreRestoreStatus {
    /// Derives the conditions from the phase.
    pub fn with_conditions(mut self, generation: Option<i64>, now: Timestamp) -> Self {
        let (reason, text) = match self.phase {
            RestorePhase::Pending => (Reason::Pending, "the restore has not started"),
            RestorePhase::Restoring => (Reason::Restoring, "a member is restoring the backup"),
            RestorePhase::Following => (Reason::Following, "the standby is following the primary"),
            RestorePhase::Promoting => (Reason::Promoting, "the standby is being promoted"),
            RestorePhase::BackingUp => {
                let text = "taking a safety backup before the restore";
                (Reason::BackingUp, text)
            }
            RestorePhase::Stopping => (Reason::Stopping, "stopping the cluster's old pods"),
            RestorePhase::Starting => (
                Reason::Starting,
                "the cluster is starting with the restored data",
            ),
            RestorePhase::Completed => (
                Reason::Completed,
                "the cluster is serving the restored data",
            ),
            RestorePhase::Failed => (Reason::Failed, "the restore failed"),
        };
        let kstatus = match self.phase {
            RestorePhase::Following | RestorePhase::Completed => Kstatus::Current,
            RestorePhase::Failed => Kstatus::Stalled,
            _ => Kstatus::InProgress,
        };
        let text = self.message.as_deref().unwrap_or(text);
        let now = Time(now);
        set_phase(
            &mut self.conditions,
            kstatus,
            reason,
            text,
            generation,
            &now,
        );
        if self.phase == RestorePhase::Following {
            // GitOps tools would wait for the promotion while Ready is present but not True.
            remove(&mut self.conditions, ConditionType::Ready);
        }
        self.observed_generation = generation;
        self
    }
}

/// Phases of a restore, in order.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum RestorePhase {
    #[default]
    Pending,
    /// The first member is restoring the backup. A cluster that is restored in place keeps serving.
    Restoring,
    /// Standby only: it has loaded a backup and applies the primary's log.
    Following,
    /// Standby only: it waits for the primary's seal, or for the end of its log.
    Promoting,
    /// In place only: taking the safety backup.
    BackingUp,
    /// In place only: stopping the old pods. From here on the restore cannot be cancelled.
    Stopping,
    /// The cluster is starting with the restored data.
    Starting,
    Completed,
    Failed,
}

impl RestorePhase {
    pub fn is_final(self) -> bool {
        matches!(self, Self::Completed | Self::Failed)
    }
}
