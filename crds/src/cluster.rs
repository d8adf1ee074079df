//! The TaskStoreCluster spec. Doc comments become the CRD's descriptions, so each states the field's default and
//! whether it is mutable.

#![allow(
    clippy::duplicated_attributes,
    reason = "every printcolumn repeats the same keys"
)]

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Affinity, Toleration};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use settings::entry_name::EntryName;

use crate::access::{Access, DefaultAccess};
use crate::autoscaling::Autoscaling;
use crate::backup_policy::BackupPolicy;
use crate::capacity::{QUOTA_PATTERNS_MAX, Quota};
use crate::destination::SecretName;
use crate::env::EnvVar;
use crate::names::MemberId;
use crate::namespace::{GRANTS_MAX, Grant};
use crate::quantity::amounts;
use crate::release::{RollingUpdate, Strategy, UpdateLimits};
use crate::service::ClientService;
use crate::status::TaskStoreClusterStatus;
use crate::template::{PodTemplate, TemplateMetadata};
use crate::time::TIME_PATTERN;

/// Desired state of the cluster. A rolling update recreates the pods one at a time, the leader last.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "taskstore.dev",
    version = "v1alpha1",
    kind = "TaskStoreCluster",
    plural = "taskstoreclusters",
    shortname = "tsc",
    category = "taskstore",
    namespaced,
    status = "TaskStoreClusterStatus",
    derive = "PartialEq",
    annotation("helm.sh/resource-policy", "keep"),
    doc = "A highly available task store, replicated with Raft and managed by the TaskStore operator.",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(
        name = "Ready",
        type_ = "string",
        description = "Whether the cluster serves reads and writes",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        description = "Why the cluster is or is not ready",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    ),
    printcolumn(
        name = "Members",
        type_ = "string",
        description = "Healthy voters out of all voters",
        json_path = ".status.summary.members"
    ),
    printcolumn(
        name = "App",
        type_ = "string",
        description = "In sidecar mode, pods whose app is Ready out of the desired pods",
        json_path = ".status.summary.app"
    ),
    printcolumn(
        name = "Used",
        type_ = "string",
        description = "Use of the fuller budget, memory or storage",
        json_path = ".status.summary.used"
    ),
    printcolumn(
        name = "Leader",
        type_ = "string",
        description = "Pod of the current leader",
        json_path = ".status.leader"
    ),
    printcolumn(
        name = "Version",
        type_ = "string",
        description = "Version the members run",
        json_path = ".status.summary.version"
    ),
    printcolumn(
        name = "Backup",
        type_ = "date",
        description = "When the last backup completed",
        json_path = ".status.backup.lastSuccess"
    ),
    printcolumn(
        name = "Operation",
        type_ = "string",
        description = "The operation in progress",
        json_path = ".status.operation.kind"
    ),
    printcolumn(
        name = "Degraded",
        type_ = "string",
        description = "Why the cluster has less redundancy than requested",
        json_path = ".status.summary.degraded"
    ),
    printcolumn(
        name = "Stalled",
        type_ = "string",
        description = "Why the operator needs a person",
        json_path = ".status.conditions[?(@.type==\"Stalled\")].reason"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Memory-Budget",
        type_ = "string",
        description = "The memory budget",
        json_path = ".status.capacity.memory.budget",
        priority = 1
    ),
    printcolumn(
        name = "Storage-Budget",
        type_ = "string",
        description = "The storage budget",
        json_path = ".status.capacity.storage.budget",
        priority = 1
    ),
    printcolumn(
        name = "Scaling",
        type_ = "string",
        description = "The state of autoscaling",
        json_path = ".status.conditions[?(@.type==\"ScalingLimited\")].reason",
        priority = 1
    ),
    printcolumn(
        name = "Recoverable",
        type_ = "date",
        description = "Latest point in time that can be restored",
        json_path = ".status.backup.recoverableTo",
        priority = 1
    ),
    printcolumn(
        name = "Verified",
        type_ = "date",
        description = "When a restore test last passed",
        json_path = ".status.backup.lastVerified",
        priority = 1
    )
)]
#[serde(rename_all = "camelCase")]
pub struct TaskStoreClusterSpec {
    /// Number of voting members: 1, 3, 5 or 7. A single replica tolerates no failure and has no PodDisruptionBudget.
    /// New members join as learners and are promoted together. `storage.whenScaled` controls what happens to the
    /// volumes of removed members. With `members`, this is instead the number of pods that run your app, which can be
    /// any number and which an autoscaler can set. Defaults to 3. Mutable.
    #[serde(default = "default_replicas")]
    #[schemars(range(min = 0))]
    pub replicas: i32,

    /// Number of voting members in sidecar mode: 1, 3, 5 or 7. The remaining `replicas` are app pods, which run
    /// `template` without a member in the Deployment `NAME-app`. The members' pods keep running if `replicas` is lower.
    /// Optional. Mutable, but it can be removed only while `replicas` equals it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 7))]
    pub members: Option<i32>,

    /// Container image of the members. Defaults to the image configured in the operator. Upgrading the operator does
    /// not restart running members, and a lost pod returns with its last image, so set this field to upgrade them.
    /// Mutable: containers are updated in place, one at a time, the leader last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub image: Option<String>,

    /// Highest feature level that the store may use. While an upgraded store keeps its level, reverting `image` loses
    /// nothing. Raise this to finalize the upgrade. A store's level never decreases. If unset, an upgrade is finalized
    /// seven days after its rolling update. 6 to 9 only hold a running store that is below level 10, and block a change
    /// of its image: this version's members raise every store to at least 10. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 6, max = 1000))]
    pub feature_level: Option<u32>,

    /// Image pull policy: Always, IfNotPresent or Never. Defaults to IfNotPresent. Mutable.
    #[serde(default)]
    pub image_pull_policy: ImagePullPolicy,

    /// Secrets in the same namespace with registry credentials, at most 8. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub image_pull_secrets: Vec<SecretName>,

    /// Persistent volume of each member. Defaults to 10Gi of the default storage class, retained on deletion.
    #[serde(default)]
    pub storage: Storage,

    /// TLS on the client port. Defaults to a certificate from the cluster's own CA. Traffic between members and from
    /// the operator always uses mutual TLS with that CA.
    #[serde(default)]
    pub tls: ClientTls,

    /// Your own rules for authentication and authorization (RBAC). Optional. Mutable: takes effect within seconds, as
    /// the AccessReady condition reports. Setting it ends the default access, unless `defaultAccess` is Namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<Access>,

    /// Who has access without a rule in `access`. Namespace: whoever has a token from the Secret NAME-credentials, and
    /// your containers in sidecar mode. None: nobody, except that with `tls.clientCaSecretName` and without `access`,
    /// any valid client certificate has full access. Open: anyone who can reach the client port. Defaults to None if
    /// `access` or `tls.clientCaSecretName` is set, and otherwise to Namespace. Mutable: opening a store triggers a
    /// rolling update.
    // No schema default: the API server would also apply it to the stores of an operator that is not upgraded yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_access: Option<DefaultAccess>,

    /// Memory and storage quotas for store namespaces: at most 256 patterns in all, each listed once. For each
    /// namespace, only the quota with the most specific pattern applies. A namespace at its quota rejects creates, and
    /// nothing is deleted. Optional. Mutable: takes effect within seconds and without a restart, as the QuotasReady
    /// condition reports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = QUOTA_PATTERNS_MAX))]
    pub quotas: Vec<Quota>,

    /// Store namespaces that a TaskStoreNamespace in another Kubernetes namespace may declare. All others belong to the
    /// namespace of this cluster. Whoever can edit that object can create tasks through a schedule, regardless of
    /// `access`. Optional. Mutable: nothing restarts, and removing a grant pauses the object's schedules.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = GRANTS_MAX), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["namespace"]))]
    pub grants: Vec<Grant>,

    /// The Service for clients. Defaults to type ClusterIP.
    #[serde(default)]
    pub service: ClientService,

    /// Compute resources of each member. Defaults to requests of 100m CPU and 512Mi memory, with no limits. Mutable:
    /// triggers a rolling update, which waits while the data would not fit a lowered memory limit. A higher memory
    /// limit is applied in place where Kubernetes allows it.
    #[serde(default)]
    pub resources: Resources,

    /// Automatic scaling of memory and volumes, from `resources.limits.memory` and `storage.size` upwards. The operator
    /// never changes the spec: `status.autoscaling` has the sizes in effect. Disabled if unset. Removing it keeps the
    /// memory that the data needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub autoscaling: Option<Autoscaling>,

    /// Pod placement. By default members are spread across zones, then nodes, on a best-effort basis. Mutable: triggers
    /// a rolling update.
    #[serde(default)]
    pub scheduling: Scheduling,

    /// Labels and annotations for all pods of the cluster. `template.metadata` takes precedence for the same key.
    #[serde(default, skip_serializing_if = "TemplateMetadata::is_empty")]
    pub pod_metadata: TemplateMetadata,

    /// Environment variables of the members and restore tests, at most 64, such as `HTTPS_PROXY` and `NO_PROXY` for the
    /// backup bucket. Your containers in sidecar mode do not get them. Optional. Mutable: triggers a rolling update.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub env: Vec<EnvVar>,

    /// User and group IDs of the members. Fixed runs them as 65532:65532. Assigned leaves the IDs to the namespace's
    /// policy, as on OpenShift. Defaults to Fixed. Mutable: triggers a rolling update.
    #[serde(default, skip_serializing_if = "UserIds::is_fixed")]
    pub user_ids: UserIds,

    /// Automatic replacement of failed voters. By default a voter is replaced after five minutes, at most one per hour.
    #[serde(default)]
    pub replacement: Replacement,

    /// Pauses reconciliation. Once the Paused condition is True, the operator writes nothing, not even status. The
    /// store keeps serving, and log shipping continues until the shipping member restarts. Defaults to false. Mutable.
    #[serde(default)]
    pub paused: bool,

    /// Deletes all pods and keeps the volumes, after any operation in progress has finished. Set it back to false to
    /// start the same members with their data. Defaults to false. Mutable.
    #[serde(default)]
    pub hibernated: bool,

    /// Set to a later timestamp, such as `2026-03-01T09:00:00Z`, to trigger a rolling restart. Each member gets a new
    /// pod and keeps its volume. `kubectl taskstore restart` sets it to the current time. Optional. Mutable: an earlier
    /// or removed timestamp restarts nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("pattern" = TIME_PATTERN))]
    pub restarted_at: Option<Time>,

    /// IDs of members to fence, at most 6. A fenced member neither serves clients nor leads, but still votes and
    /// replicates. A fenced leader transfers leadership first, so at least one voter must stay unfenced. While a member
    /// is fenced, the others are neither evicted nor restarted by a rolling update. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 6))]
    pub fenced: Vec<MemberId>,

    /// Disaster recovery after quorum loss, or from existing volumes.
    #[serde(default)]
    pub recovery: Recovery,

    /// ServiceAccount of the members' pods, for example one with access to the backup bucket. Its token is not mounted.
    /// A ServiceAccount in `template` takes precedence. Defaults to one that the operator creates without any
    /// permissions. Mutable: triggers a rolling update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub service_account_name: Option<String>,

    /// Labels and annotations for `NAME-members`, the ServiceAccount that the operator creates. They do not apply to
    /// the one in `serviceAccountName`.
    #[serde(default, skip_serializing_if = "ServiceAccountMetadata::is_empty")]
    pub service_account_metadata: ServiceAccountMetadata,

    /// Backups to object storage. Disabled if unset. Changing the Secrets or the volume of `destination` triggers a
    /// rolling update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupPolicy>,

    /// Enables sidecar mode: each member runs in this pod template, and your containers reach it on localhost. To run
    /// them in more pods than there are members, set `members`. Changes trigger a rolling update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<PodTemplate>,

    /// How a change of `template` replaces the app pods, as in a Deployment. The members' pods are always updated one
    /// at a time. Optional. Mutable: nothing restarts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strategy: Option<Strategy>,

    /// Name of the TaskStoreRestore, in the same namespace, that provides the cluster's initial data. The
    /// TaskStoreRestore sets this field, and it has no effect after bootstrap. Optional. Immutable, but it can be
    /// removed once the store has started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub restored_by: Option<String>,
}

impl TaskStoreClusterSpec {
    /// The desired number of voters. With `members`, `replicas` belongs to an autoscaler and says nothing about them.
    pub fn voters(&self) -> i32 {
        self.members.unwrap_or(self.replicas)
    }

    /// The desired number of pods without a member. `None` without `members`.
    pub fn app_pods(&self) -> Option<i32> {
        Some(self.replicas.saturating_sub(self.members?).max(0))
    }

    pub fn update_limits(&self) -> UpdateLimits {
        self.rolling_update().limits(self.replicas)
    }

    pub(crate) fn rolling_update(&self) -> RollingUpdate {
        let named = self
            .strategy
            .as_ref()
            .and_then(|it| it.rolling_update.clone());
        named.unwrap_or_default()
    }
}

impl Default for TaskStoreClusterSpec {
    fn default() -> Self {
        Self {
            replicas: default_replicas(),
            members: None,
            image: None,
            feature_level: None,
            image_pull_policy: ImagePullPolicy::default(),
            image_pull_secrets: Vec::new(),
            storage: Storage::default(),
            tls: ClientTls::default(),
            access: None,
            default_access: None,
            quotas: Vec::new(),
            grants: Vec::new(),
            service: ClientService::default(),
            resources: Resources::default(),
            autoscaling: None,
            scheduling: Scheduling::default(),
            pod_metadata: TemplateMetadata::default(),
            env: Vec::new(),
            user_ids: UserIds::default(),
            replacement: Replacement::default(),
            paused: false,
            hibernated: false,
            restarted_at: None,
            fenced: Vec::new(),
            recovery: Recovery::default(),
            service_account_name: None,
            service_account_metadata: ServiceAccountMetadata::default(),
            backup: None,
            template: None,
            strategy: None,
            restored_by: None,
        }
    }
}

/// Persistent volume of each member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Storage {
    /// Size of each volume, at least twice `logBudget` plus 512Mi. Defaults to 10Gi. Mutable: volumes are expanded
    /// online if the storage class allows it, and otherwise a condition explains what to do. It can be lowered only to
    /// a size that no volume exceeds.
    #[serde(default = "default_size")]
    pub size: Quantity,

    /// Storage class of the volumes. Defaults to the default StorageClass. Mutable: members on another class are
    /// replaced one at a time. Unsetting it replaces nobody.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub class_name: Option<String>,

    /// Access mode of the volumes: ReadWriteOnce, or ReadWriteOncePod to keep a second pod from using a volume.
    /// Defaults to ReadWriteOnce. Immutable once the store is initialized.
    #[serde(default)]
    pub access_mode: AccessMode,

    /// Disk space reserved for each member's Raft log at first, at least 256Mi. The log grows with a large store.
    /// Defaults to 1Gi. Immutable once the store is initialized.
    #[serde(default = "default_log_budget")]
    pub log_budget: Quantity,

    /// What happens to the PVCs when the TaskStoreCluster is deleted: Retain or Delete. A new cluster of the same name
    /// adopts retained PVCs. Defaults to Retain. Mutable.
    #[serde(default)]
    pub when_deleted: VolumePolicy,

    /// What happens to the PVC of a member that is scaled in or replaced: Retain or Delete. Defaults to Retain.
    /// Mutable.
    #[serde(default)]
    pub when_scaled: VolumePolicy,

    /// Labels for the PVCs, at most 64. The prefix `taskstore.dev/` is reserved. Labels set by others are preserved.
    /// Optional. Mutable: existing PVCs are updated.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,

    /// Annotations for the PVCs: at most 64, of up to 1024 characters each. The prefix `taskstore.dev/` is reserved.
    /// Annotations set by others are preserved. Optional. Mutable: existing PVCs are updated.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

impl Default for Storage {
    fn default() -> Self {
        Self {
            size: default_size(),
            class_name: None,
            access_mode: AccessMode::default(),
            log_budget: default_log_budget(),
            when_deleted: VolumePolicy::default(),
            when_scaled: VolumePolicy::default(),
            labels: BTreeMap::new(),
            annotations: BTreeMap::new(),
        }
    }
}

/// Labels and annotations for the members' ServiceAccount.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceAccountMetadata {
    /// Labels, at most 64. The prefix `taskstore.dev/` is reserved. Labels set by others are preserved. Optional.
    /// Mutable.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,

    /// Annotations, for example for workload identity: at most 64, of up to 1024 characters each. The prefix
    /// `taskstore.dev/` is reserved. Annotations set by others are preserved. Optional. Mutable: triggers a rolling
    /// update, because a pod gets its cloud identity when it is created.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

impl ServiceAccountMetadata {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// TLS on the client port, and rotation of the cluster's own CA.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientTls {
    /// Name of a `kubernetes.io/tls` Secret in the same namespace, for example from cert-manager, with `tls.crt`,
    /// `tls.key`, and `ca.crt` for clients. It cannot be a Secret that the operator manages for this cluster. Defaults
    /// to a certificate signed by the cluster's own CA, which is published in the ConfigMap `NAME-ca`. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: Option<String>,

    /// Enables mutual TLS. Name of a Secret in the same namespace whose `ca.crt` holds the CAs that client certificates
    /// must be signed by. It can be the same Secret as `secretName`. Removing a CA from it closes all connections, and
    /// clients that are still trusted reconnect. Images that predate this field cannot start with it set. Optional.
    /// Mutable: triggers a rolling update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub client_ca_secret_name: Option<String>,

    /// Additional DNS names and IP addresses (SANs) for the operator-issued certificate, at most 32. They do not apply
    /// to `secretName`. Optional. Mutable: the certificate is reissued without a restart.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 32),
        inner(
            length(min = 1, max = 253),
            regex(pattern = r"^(\*\.)?[0-9A-Za-z:]([0-9A-Za-z.:-]*[0-9A-Za-z:])?$")
        )
    )]
    pub host_names: Vec<String>,

    /// Set to a new value, such as a date and a reason, to rotate the cluster's own CA now, for example after a key
    /// leak. Nothing restarts. `status.tls.rotated` shows the value once the old CA is no longer trusted. The operator
    /// also rotates the CA well before it expires. 1 to 64 characters. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub rotate: Option<String>,
}

/// Compute resources of each member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Resources {
    /// Resource requests, at most 16 entries. Defaults to `cpu: 100m, memory: 512Mi`, so that members are not the first
    /// pods evicted under memory pressure. Mutable.
    #[serde(default = "default_requests", deserialize_with = "amounts")]
    #[schemars(extend("maxProperties" = 16))]
    pub requests: BTreeMap<String, Quantity>,

    /// Resource limits, at most 16 entries. Optional. Mutable.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "amounts"
    )]
    #[schemars(extend("maxProperties" = 16))]
    pub limits: BTreeMap<String, Quantity>,
}

impl Default for Resources {
    fn default() -> Self {
        Self {
            requests: default_requests(),
            limits: BTreeMap::new(),
        }
    }
}

/// Pod placement.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Scheduling {
    /// How strictly members are spread. Soft prefers separate nodes and zones. Required never puts two members on one
    /// node, and leaves a member Pending if no node is free. If all nodes have a zone label and the operator can read
    /// nodes, Required also limits the skew between zones to one, and moves a member out of a zone that holds a quorum
    /// once another has a free node. Defaults to Soft. Mutable.
    #[serde(default)]
    pub spread: Spread,

    /// Node selector of the members' pods, at most 32 labels. Optional. Mutable.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 32))]
    pub node_selector: BTreeMap<String, String>,

    /// Tolerations of the members' pods, at most 32. The not-ready and unreachable taints are always tolerated.
    /// Optional. Mutable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub tolerations: Vec<Toleration>,

    /// Affinity of the members' pods. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub affinity: Option<Affinity>,

    /// Priority class of the members' pods. Defaults to the global default PriorityClass. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub priority_class_name: Option<String>,
}

/// Automatic replacement of a failed voter by a member with a new ID and a new volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Replacement {
    /// How long a voter must be lost before it is replaced, from 10s to 24h, such as `90s` or `1h30m`. A voter is lost
    /// when the leader reports it down, or when its volume is missing, swapped, empty, corrupt or labelled retired.
    /// Defaults to 5m. Mutable.
    #[serde(default = "default_after")]
    #[schemars(length(max = 16))]
    pub after: String,

    /// Maximum number of replacements started per hour, 1 to 10. A cancelled replacement counts once it has reserved a
    /// new member, because that creates a volume. With `onDrain: Replace`, members on cordoned nodes have a limit of at
    /// least the number of voters, unless the last replacement failed. Defaults to 1. Mutable.
    #[serde(default = "default_max_per_hour")]
    #[schemars(range(min = 1, max = 10))]
    pub max_per_hour: i32,

    /// What to do with an evicted voter whose volume is bound to the drained node. Wait replaces it only if the node is
    /// unavailable for longer than `after`. Replace treats it as lost immediately. Either way, no second voter is
    /// evicted until the first is back or replaced. Defaults to Wait. Mutable.
    #[serde(default)]
    pub on_drain: OnDrain,
}

impl Default for Replacement {
    fn default() -> Self {
        Self {
            after: default_after(),
            max_per_hour: default_max_per_hour(),
            on_drain: OnDrain::default(),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OnDrain {
    #[default]
    Wait,
    Replace,
}

/// Disaster recovery. It never starts automatically, because it loses writes that only the lost members had.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Recovery {
    /// Set to the code in `status.recovery.nonce` to confirm recovery from quorum loss. The cluster continues from the
    /// survivor in `status.recovery.source`, and writes that only the lost members had are lost. The code expires when
    /// quorum returns or the set of survivors changes. Removing it before the survivor's volume is rewritten cancels
    /// the recovery. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub acknowledge: Option<String>,

    /// IDs of members on unreachable nodes, at most 16. Recovery proceeds without confirming that their pods have
    /// stopped. They may keep serving clients that can reach them, but clients that have seen the new incarnation
    /// reject them. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub accept_unconfirmed: Vec<MemberId>,

    /// Names of PVCs in the same namespace that hold an existing store, at most 7: restored from volume snapshots or a
    /// backup tool, or rebound to retained PersistentVolumes. A new cluster starts from the one with the most recent
    /// log, under a new identity, and retains the others. Optional. Mutable, but ignored once the store is initialized.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 7), inner(length(min = 1, max = 253)))]
    pub from_claims: Vec<String>,

    /// Name of a log entry that crashes the members, from `status.replayCrash.entry`. The recovery from `fromClaims`
    /// drops this entry and all later ones, which loses their writes. Optional. Mutable, but ignored once the recovered
    /// store has started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub stop_before: Option<String>,
}

impl Recovery {
    /// Returns the entry in `stopBefore`. Validation rejects a name that cannot be parsed.
    pub fn stop_entry(&self) -> Option<EntryName> {
        self.stop_before.as_ref()?.parse().ok()
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ImagePullPolicy {
    Always,
    #[default]
    IfNotPresent,
    Never,
}

impl ImagePullPolicy {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Always => "Always",
            Self::IfNotPresent => "IfNotPresent",
            Self::Never => "Never",
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum AccessMode {
    #[default]
    ReadWriteOnce,
    ReadWriteOncePod,
}

impl AccessMode {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ReadWriteOnce => "ReadWriteOnce",
            Self::ReadWriteOncePod => "ReadWriteOncePod",
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum VolumePolicy {
    #[default]
    Retain,
    Delete,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Spread {
    #[default]
    Soft,
    Required,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum UserIds {
    #[default]
    Fixed,
    Assigned,
}

impl UserIds {
    fn is_fixed(&self) -> bool {
        *self == Self::Fixed
    }
}

fn default_replicas() -> i32 {
    3
}

fn default_size() -> Quantity {
    Quantity("10Gi".into())
}

fn default_log_budget() -> Quantity {
    Quantity("1Gi".into())
}

fn default_after() -> String {
    "5m".into()
}

fn default_max_per_hour() -> i32 {
    1
}

fn default_requests() -> BTreeMap<String, Quantity> {
    BTreeMap::from([
        ("cpu".into(), Quantity("100m".into())),
        ("memory".into(), Quantity("512Mi".into())),
    ])
}
