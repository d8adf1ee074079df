//! Member pods, including the app containers in sidecar mode.

use std::collections::BTreeMap;

use crds::{MemberId, quantity};
use jiff::{SignedDuration, Timestamp};
use settings::entry_name::EntryName;

use super::object::{Lifecycle, Owner, VersionedRef};
use super::sizes::Memory;

/// How long a kubelet may take to report a pod that it has killed at the end of its grace period.
pub const CONFIRMATION_TIME: SignedDuration = SignedDuration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodPhase {
    Pending,
    /// The member's container was started. Other containers of the pod may still be waiting.
    Running,
    /// Failed, evicted or succeeded. The pod object only blocks its name.
    Ended,
    Unknown,
}

/// The mode that a member is started in. Only in `Serve` does it vote and serve clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartMode {
    Serve,
    /// Opens the disk read-only and reports its contents.
    Inspect,
    /// Restores a blank disk from a bucket.
    Restore,
    /// Takes over the disk of `from` under a new incarnation.
    Rewrite {
        from: MemberId,
    },
    /// Takes over the disk of any former member, whatever its cluster and PVC were.
    RewriteAny,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Pod {
    pub name: String,
    pub uid: String,
    pub version: String,
    pub cluster_id: String,
    pub member: MemberId,
    /// UID of the PVC that the pod was created for.
    pub volume_uid: String,
    pub created: Timestamp,
    pub phase: PodPhase,
    /// Readiness of the member's container. False for a container that is about to be replaced.
    pub ready: bool,
    pub lifecycle: Lifecycle,
    /// When the grace period of a terminating pod ends.
    pub grace_ends: Option<Timestamp>,
    pub owner: Owner,
    pub start: StartMode,
    /// The entry that a rewrite stops before.
    pub stop_before: Option<EntryName>,
    pub is_voter: bool,
    pub ip: Option<String>,
    pub node: Option<String>,
    pub zone: Option<String>,
    pub template_hash: String,
    pub renderer_revision: u32,
    pub image: String,
    /// `spec.image` when the pod was created or updated. `None` if it got the operator's default.
    pub named_image: Option<String>,
    /// `spec.restartedAt` when the pod was created.
    pub restarted_at: Option<Timestamp>,
    /// Id of the member's current container, running or not.
    pub container: Option<String>,
    /// The image of that container. It differs from `image` until the kubelet has seen a change.
    pub started_image: String,
    /// Why the member's container is not running.
    pub problem: Option<PodProblem>,
    /// Those of the member's current and previous container that died during a replay.
    pub crashes: Vec<Crash>,
    /// Set in sidecar mode.
    pub app: Option<App>,
    pub access: PodAccess,
    pub backup_access: BackupAccess,
    /// Of the member's container, in bytes, as the pod's spec asks for it.
    pub memory_limit: Option<u64>,
    pub memory_request: Option<u64>,
    /// The memory that `template_hash` was computed with. `None` without a limit.
    pub hashed_memory: Option<Memory>,
    pub resize: Resize,
    /// The size that the member takes its volume to have. `None` in a pod that cannot be told.
    pub volume_bytes: Option<u64>,
}

/// How a member was set up to admit clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PodAccess {
    pub has_default_tokens: bool,
    /// It serves nobody while the store has no access rules.
    pub requires_rules: bool,
    /// Without access rules, it serves only clients with a certificate.
    pub has_clients_ca: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Crash {
    pub container: String,
    /// The entry that it was applying.
    pub entry: EntryName,
}

/// Whether the member's container has the memory in the pod's spec.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resize {
    Done,
    InProgress,
    /// The node has no room now, or the runtime has failed. The kubelet keeps trying.
    Deferred {
        since: Timestamp,
        message: String,
    },
    Infeasible(String),
}

impl Pod {
    pub fn seen(&self) -> VersionedRef {
        let (uid, version) = (self.uid.clone(), self.version.clone());
        VersionedRef {
            member: self.member,
            uid,
            version,
        }
    }

    pub fn app_problem(&self) -> Option<&String> {
        self.app.as_ref()?.problem.as_ref()
    }

    /// Whether all containers are Ready, so that the Service sends clients to the pod.
    pub fn is_endpoint(&self) -> bool {
        self.ready && self.app_problem().is_none()
    }

    pub fn hashed_limit(&self) -> Option<u64> {
        self.hashed_memory.as_ref().map(Memory::limit_bytes)
    }

    /// Whether the pod's spec has this request and limit.
    pub fn asks_for(&self, memory: &Memory) -> bool {
        self.memory_limit == Some(memory.limit_bytes())
            && self.memory_request.or(self.memory_limit)
                == quantity::units(memory.request_or_limit())
    }

    pub fn runs(&self) -> bool {
        self.phase == PodPhase::Running && self.problem.is_none()
    }

    /// Whether the member's container is running and the pod is not terminating.
    pub fn is_up(&self) -> bool {
        self.lifecycle == Lifecycle::Present && self.runs()
    }
}

/// The app containers of a pod in sidecar mode. Their state is independent of the member's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct App {
    /// Images from the spec, by container.
    pub images: BTreeMap<String, String>,
    /// Ids of the current containers, running or not, by name.
    pub containers: BTreeMap<String, String>,
    /// Audience of the projected token that the containers authenticate with, if they have one.
    pub audience: Option<String>,
    /// The ServiceAccount that this token is for.
    pub account: Option<String>,
    /// Why some container is not yet Ready with its current image.
    pub problem: Option<String>,
}

/// Why a pod does not run, with the message of the scheduler or the kubelet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodProblem {
    Unschedulable(String),
    Container(String),
}

impl PodProblem {
    pub fn message(&self) -> &str {
        match self {
            Self::Unschedulable(message) | Self::Container(message) => message,
        }
    }

    /// Omits the scheduler's note on preemption, which goes through all nodes again.
    pub fn summary(&self) -> &str {
        let message = self.message();
        message
            .split_once(" preemption: ")
            .map_or(message, |(cause, _)| cause.trim_end_matches(['.', ',']))
    }

    /// Only the scheduler's message says so.
    pub fn lacks_memory(&self) -> bool {
        matches!(self, Self::Unschedulable(message) if message.contains("Insufficient memory"))
    }

    /// Whether the pod is unschedulable because its volume is bound to an unavailable node. Only the scheduler's
    /// message says so, and its wording changed in Kubernetes 1.35. A full node may have room later, so it is excluded.
    pub fn is_volume_affinity(&self) -> bool {
        let message = [
            "didn't match PersistentVolume's node affinity",
            "had volume node affinity conflict",
        ];
        let is_bound = |reported: &str| message.iter().any(|message| reported.contains(message));
        let is_full = |reported: &str| {
            reported.contains("Insufficient") || reported.contains("Too many pods")
        };
        matches!(self, Self::Unschedulable(reported) if is_bound(reported) && !is_full(reported))
    }
}

/// What a pod needs to reach a backup destination: names of Secrets and of a PVC.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupAccess {
    pub azure_identity: bool,
    pub credentials: Option<String>,
    pub encryption_keys: Option<String>,
    pub volume_claim: Option<String>,
}
