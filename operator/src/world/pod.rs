//! The members' pods, and the containers of users around them.

use std::collections::BTreeMap;

use crds::MemberId;
use jiff::Timestamp;

use super::object::{Life, Owner, Seen};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodPhase {
    Pending,
    /// The member's container was started. Other containers of the pod may still be waiting.
    Running,
    /// The pod has failed, was evicted or has succeeded. It only keeps its name in use.
    Ended,
    Unknown,
}

/// How a pod's member was started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    Serve,
    /// The member opens its disk read-only and reports. It neither votes nor serves.
    Inspect,
    /// The member fills its blank disk from a bucket and reports. It neither votes nor serves.
    Restore,
    /// The member takes over the disk of `from` under a new incarnation and reports. It neither votes nor
    /// serves.
    Rewrite {
        from: MemberId,
    },
    /// The member takes over the disk of any former member, whatever its cluster and its claim were.
    RewriteAny,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Pod {
    pub name: String,
    pub uid: String,
    pub version: String,
    pub cluster_id: String,
    pub member: MemberId,
    pub created: Timestamp,
    pub phase: PodPhase,
    /// Whether the member is Ready. A container that is about to be replaced does not count.
    pub ready: bool,
    pub life: Life,
    pub owner: Owner,
    pub start: Start,
    /// Whether the pod has the voter label, by which the disruption budget selects its pods.
    pub is_voter: bool,
    pub ip: Option<String>,
    pub node: Option<String>,
    pub zone: Option<String>,
    pub template_hash: String,
    pub renderer_revision: u32,
    pub image: String,
    /// The image that the spec named for this pod. None if it got the operator's default.
    pub named_image: Option<String>,
    /// The `spec.restartedAt` that the pod was made for.
    pub restarted_at: Option<Timestamp>,
    /// Id of the member's current container, running or not.
    pub container: Option<String>,
    /// The image of that container. It differs from `image` until the kubelet has seen a change.
    pub started_image: String,
    /// Why the member's container or the whole pod does not run.
    pub trouble: Option<Trouble>,
    /// The user's containers in this pod, if there are any.
    pub app: Option<App>,
    /// The Secrets, the volume and the identity that the member has for access to backups.
    pub backup_access: Access,
}

impl Pod {
    pub fn seen(&self) -> Seen {
        let (uid, version) = (self.uid.clone(), self.version.clone());
        Seen {
            member: self.member,
            uid,
            version,
        }
    }

    /// Whether the member's container runs, as far as the kubelet has reported. A waiting or unscheduled one
    /// serves nobody.
    pub fn runs(&self) -> bool {
        self.phase == PodPhase::Running && self.trouble.is_none()
    }

    /// Whether the member's container runs and is to run on.
    pub fn is_up(&self) -> bool {
        self.life == Life::Present && self.runs()
    }
}

/// The user's containers in a member's pod. Their state says nothing about the member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct App {
    /// Images that the spec named, by container.
    pub images: BTreeMap<String, String>,
    /// Ids of the current containers, running or not, by name.
    pub containers: BTreeMap<String, String>,
    /// The audience of the token that the containers show their member. None if they have no token.
    pub audience: Option<String>,
    /// Why not every container is Ready with the image that was named last.
    pub trouble: Option<String>,
}

/// Why a pod does not run, with the message of the scheduler or the kubelet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trouble {
    Unschedulable(String),
    Container(String),
}

impl Trouble {
    pub fn words(&self) -> &str {
        match self {
            Self::Unschedulable(words) | Self::Container(words) => words,
        }
    }

    /// Whether the pod cannot be scheduled because its volume is bound to a node that takes no pods. The
    /// scheduler's message tells so; its wording changed in Kubernetes 1.35. A node that is only full does
    /// not count, because it may have room later.
    pub fn is_of_volume(&self) -> bool {
        let words = [
            "didn't match PersistentVolume's node affinity",
            "had volume node affinity conflict",
        ];
        let is_bound = |said: &str| words.iter().any(|words| said.contains(words));
        let is_full = |said: &str| said.contains("Insufficient") || said.contains("Too many pods");
        matches!(self, Self::Unschedulable(said) if is_bound(said) && !is_full(said))
    }
}

/// The access of a pod to a place of backups, as the names of Secrets and of a PersistentVolumeClaim.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// Whether the pod asks Azure for the identity of its service account.
    pub azure_identity: bool,
    pub credentials: Option<String>,
    pub encryption_keys: Option<String>,
    pub volume_claim: Option<String>,
}
