//! TaskStoreBackup: one on-demand or scheduled backup of a cluster.

#![allow(
    clippy::duplicated_attributes,
    reason = "every printcolumn repeats the same keys"
)]

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::conditions::{Kstatus, Reason, set_phase};
use crate::destination::{Destination, Lineage};
use crate::names::MemberId;
use crate::status::LogId;

/// The cluster to back up. Immutable.
#[derive(CustomResource, Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "taskstore.dev",
    version = "v1alpha1",
    kind = "TaskStoreBackup",
    plural = "taskstorebackups",
    shortname = "tsb",
    category = "taskstore",
    namespaced,
    status = "TaskStoreBackupStatus",
    derive = "PartialEq",
    annotation("helm.sh/resource-policy", "keep"),
    doc = "One backup of a TaskStoreCluster, written to the cluster's backup destination. Deleting this object does not delete the backup. Recreating it under the same name adopts the existing backup.",
    printcolumn(
        name = "Cluster",
        type_ = "string",
        description = "The TaskStoreCluster to back up",
        json_path = ".spec.cluster"
    ),
    printcolumn(
        name = "Phase",
        type_ = "string",
        description = "Progress of the backup",
        json_path = ".status.phase"
    ),
    printcolumn(
        name = "Bytes",
        type_ = "integer",
        description = "Size of the snapshot in the bucket",
        json_path = ".status.bytes"
    ),
    printcolumn(name = "Completed", type_ = "date", json_path = ".status.completedAt"),
    printcolumn(
        name = "Verified",
        type_ = "date",
        description = "When a restore test last verified the backup",
        json_path = ".status.verifiedAt"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Index",
        type_ = "integer",
        description = "Index of the last log entry in the backup",
        json_path = ".status.logId.index",
        priority = 1
    ),
    printcolumn(
        name = "Seconds",
        type_ = "integer",
        description = "Duration of the backup",
        json_path = ".status.durationSeconds",
        priority = 1
    )
)]
#[serde(rename_all = "camelCase")]
pub struct TaskStoreBackupSpec {
    /// Name of the TaskStoreCluster to back up, in the same namespace. Its `spec.backup` sets the destination.
    /// Required. Immutable.
    #[schemars(length(min = 1, max = 46))]
    pub cluster: String,
}

/// Progress and contents of a backup.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TaskStoreBackupStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// Pending, Running, Verifying, Completed or Failed. The last two are terminal.
    #[serde(default)]
    pub phase: BackupPhase,

    /// What the backup is waiting for, or why it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,

    /// Where the backup is stored, copied from the cluster's spec when the backup started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination: Option<Destination>,

    /// The store that was backed up. The backup is stored under `CLUSTER_ID/INCARNATION`, in a directory named after
    /// this object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lineage: Option<Lineage>,

    /// ID of the member that wrote the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<MemberId>,

    /// The last log entry in the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_id: Option<LogId>,

    /// Point in time that the backup captures, by the clock of the member that wrote it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_at: Option<Time>,

    /// Size of the snapshot, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<i64>,

    /// Progress of the current phase, in steps of 10 percent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100))]
    pub progress_percent: Option<u8>,

    /// Number of tasks in the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tasks: Option<i64>,

    /// Hash of the state in the backup. It is the same on every member and after every restore. Not set for encrypted
    /// backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub state_hash: Option<String>,

    /// Checksum of the backup's manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub checksum: Option<String>,

    /// When a member first started the backup. Not set if this object adopted an existing backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,

    /// When a member finished reading the backup back and found it complete. Equals `takenAt` if this object adopted an
    /// existing backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<Time>,

    /// When a restore test last verified the backup, either by restoring it or by reaching the same state from an older
    /// backup and the log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verified_at: Option<Time>,

    /// Seconds from `startedAt` to `completedAt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_seconds: Option<i64>,

    /// Ready: the backup can be restored. Reconciling: it is in progress. Stalled: it failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

impl TaskStoreBackupStatus {
    /// Whether this object adopted a backup that an earlier object of the same name created.
    pub fn is_adopted(&self) -> bool {
        self.phase == BackupPhase::Completed && self.started_at.is_none()
    }

    /// Derives the conditions from the phase.
    pub fn with_conditions(mut self, generation: Option<i64>, now: Timestamp) -> Self {
        let (kstatus, reason, text) = match self.phase {
            BackupPhase::Pending => (
                Kstatus::InProgress,
                Reason::Pending,
                "the backup has not started",
            ),
            BackupPhase::Running => (
                Kstatus::InProgress,
                Reason::Running,
                "a member is uploading the backup",
            ),
            BackupPhase::Verifying => {
                let text = "a member is verifying the uploaded backup";
                (Kstatus::InProgress, Reason::Verifying, text)
            }
            BackupPhase::Completed if self.is_adopted() => {
                let text = "adopted the backup that an earlier object of this name created";
                (Kstatus::Current, Reason::FoundInBucket, text)
            }
            BackupPhase::Completed => {
                let text = "the backup was uploaded and verified";
                (Kstatus::Current, Reason::Completed, text)
            }
            BackupPhase::Failed => (Kstatus::Stalled, Reason::Failed, "the backup failed"),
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
        self.observed_generation = generation;
        self
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BackupPhase {
    #[default]
    Pending,
    /// A member is uploading the backup.
    Running,
    /// The member is reading the backup back.
    Verifying,
    Completed,
    Failed,
}

impl BackupPhase {
    pub fn is_final(self) -> bool {
        matches!(self, Self::Completed | Self::Failed)
    }
}
