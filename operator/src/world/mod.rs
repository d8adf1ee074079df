//! The state of one cluster as a pass sees it: plain data, which imports nothing but `crds`.
//!
//! This data is always slightly stale. Where acting on stale data would do harm, `apply` checks again, uncached, right
//! before it acts.

pub mod backups;
mod budget;
mod cluster;
mod credentials;
mod lives;
mod member;
mod object;
mod pod;
pub mod quorum;
mod reading;
mod restore;
mod rules;
mod volume;
mod words;

use std::collections::{BTreeMap, BTreeSet};

use crds::job::{Job, Ordered};
use crds::status::{Identity, LogId};
use crds::{MemberId, TaskStoreCluster, TaskStoreClusterStatus, Violation};

pub use backups::{Backups, DrillPod};
pub use budget::Budget;
pub use cluster::{
    Key, cluster_name, identity, is_looked_after, job, key, namespace, recorded, uid,
};
pub use credentials::{Authority, ClientSecret, Credentials};
pub use lives::{AUTHORITY_LIFE, Lives};
pub use member::{Filled, Link, Member, Phase, Raft, Reach, Report};
pub use object::{Drift, Life, Object, Owner, Refused, Seen};
pub use pod::{Access, App, Pod, PodPhase, Start, Trouble};
pub use quorum::{Guard, Leader};
pub use reading::Reading;
pub use restore::{InPlace, Restore, RestoreOrder};
pub use rules::{Issuer, Signer, Told, audiences, unknown_keys};
pub use volume::{Volume, VolumeState};
pub use words::{clock, digest, list, short};

/// Everything known of one cluster at one moment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Observed {
    /// Id of the cluster's store, once it is recorded in status.
    pub cluster_id: Option<String>,
    /// Every volume labelled for this cluster's name, by claim name.
    pub volumes: BTreeMap<String, Volume>,
    /// Every pod labelled for this cluster's name, by pod name.
    pub pods: BTreeMap<String, Pod>,
    pub client_service: Option<Object>,
    pub peer_service: Option<Object>,
    pub account: Option<Object>,
    pub budget: Option<Budget>,
    /// Why the spec is refused. While this is not empty, the cluster is looked after as the last accepted spec asked.
    pub refused_spec: Vec<Violation>,
    /// SHA-256 of each CA in the ConfigMap for clients. Empty if the ConfigMap is missing or must be written again,
    /// and none if it cannot be watched.
    pub published: Option<Vec<String>>,
    pub credentials: Credentials,
    pub signer: Signer,
    pub answers: Answers,
    pub members: BTreeMap<MemberId, Member>,
    /// Nodes that have pods of this cluster and are about to be emptied: they are cordoned, or tainted for their
    /// removal. Empty where the operator may not watch nodes.
    pub leaving_nodes: BTreeSet<String>,
    /// Nodes that have pods of this cluster and run a Kubernetes older than 1.32. Only set if the spec uses something
    /// that works only partly there.
    pub old_nodes: BTreeSet<String>,
    /// Whether all nodes for members have a zone label. Only set if the spec requires members to be spread.
    pub has_zones: bool,
    /// A node that has none of the cluster's pods and would accept one. Set only while two of the pods share
    /// a node, and only where the operator may watch nodes.
    pub free_node: Option<String>,
    /// State of the TaskStoreRestore that the cluster begins with. None for other clusters, and after the
    /// restore.
    pub restore: Option<Restore>,
    /// Open TaskStoreRestores that ask for a restore in place, oldest first.
    pub in_place: Vec<InPlace>,
    /// The pod of a restore drill.
    pub drill: Option<DrillPod>,
    /// Image for a spec that names none.
    pub default_image: String,
    /// Lifetimes of certificates.
    pub lives: Lives,
    pub backups: Backups,
}

/// Answers to this process, which no watch reports. If one is lost, its request is sent once more.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Answers {
    /// Volumes that the API server has refused to enlarge, with the size in bytes.
    pub refused_growth: BTreeMap<MemberId, Refused<u64>>,
    /// The last drill pod that the API server has refused, with its `Drill::about`.
    pub refused_drill: Option<Refused<String>>,
    /// The rules of access that the store was last told.
    pub told_rules: Option<Told>,
}

impl Observed {
    /// Whether the member's claim was deleted while a pod still uses it. The volume is deleted as soon as
    /// that pod ends.
    pub fn is_volume_going(&self, member: MemberId) -> bool {
        let volume = self.volume_of(member);
        volume.is_some_and(|volume| volume.life == Life::Deleting) && self.pod_of(member).is_some()
    }

    /// Returns the member's volume. Volumes of another store do not count: an earlier cluster of this name
    /// may have left one with the same member id.
    pub fn volume_of(&self, member: MemberId) -> Option<&Volume> {
        let is_ours = |volume: &&Volume| {
            let known = self.cluster_id.as_ref();
            volume.member == member && known.is_none_or(|known| *known == volume.cluster_id)
        };
        let ours = self.volumes.values().filter(is_ours);
        ours.min_by_key(|volume| volume.state == VolumeState::Retired)
    }

    /// Returns the volumes that were set aside when the store began, because they held something else.
    pub fn set_aside(&self, identity: &Identity) -> impl Iterator<Item = &Volume> {
        self.volumes.values().filter(|volume| {
            volume.state == VolumeState::Retired
                && volume.is_kept
                && !volume.is_taken
                && volume.cluster_id == identity.cluster_id
                && volume.member.incarnation() == identity.incarnation
        })
    }

    pub fn pod_of(&self, member: MemberId) -> Option<&Pod> {
        self.pods.values().find(|pod| pod.member == member)
    }

    /// Returns the member's pod, unless it is being deleted.
    pub fn present_pod(&self, member: MemberId) -> Option<&Pod> {
        self.pod_of(member).filter(|pod| pod.life == Life::Present)
    }

    /// Returns the pods that are not being deleted.
    pub fn present_pods(&self) -> impl Iterator<Item = &Pod> {
        self.pods.values().filter(|pod| pod.life == Life::Present)
    }

    pub fn node_of(&self, member: MemberId) -> Option<&String> {
        self.pod_of(member)?.node.as_ref()
    }

    /// Whether the member's pod runs, is Ready and stays.
    pub fn is_ready(&self, member: MemberId) -> bool {
        let pod = self.pod_of(member);
        pod.is_some_and(|pod| pod.is_up() && pod.ready)
    }

    /// Whether the scheduler finds no node for the member's pod, for example after an eviction.
    pub fn is_without_node(&self, member: MemberId) -> bool {
        self.pod_of(member).is_some_and(|pod| {
            pod.node.is_none() && matches!(pod.trouble, Some(Trouble::Unschedulable(_)))
        })
    }

    /// Whether the node of a member is about to be emptied.
    pub fn must_move(&self, member: MemberId) -> bool {
        let node = self.node_of(member);
        node.is_some_and(|node| self.leaving_nodes.contains(node))
    }

    /// Returns what the first member of a restored store fills its volume with.
    pub fn restore_order(&self, cluster: &TaskStoreCluster) -> Option<&RestoreOrder> {
        match (&self.restore, job(cluster)) {
            (Some(Restore::Ordered(order)), _) => Some(order),
            (_, Some(Job::RestoreInPlace(step))) => self.order_of(step.ordered())?.order.as_ref(),
            _ => None,
        }
    }

    /// Returns the restore in place that a job carries out, unless its object is deleted or has ended.
    pub fn order_of(&self, job: &Ordered) -> Option<&InPlace> {
        self.in_place.iter().find(|it| it.uid == job.restore_uid)
    }

    /// Returns the number of pods with the voter label, by which the disruption budget selects its pods.
    pub fn pods_counted(&self) -> usize {
        self.pods.values().filter(|pod| pod.is_voter).count()
    }

    /// Whether the member was fenced when it last reported.
    pub fn was_fenced(&self, member: MemberId) -> bool {
        let known = self.members.get(&member);
        known.is_some_and(|known| known.report.as_ref().is_some_and(|last| last.is_fenced))
    }

    pub fn is_any_fenced(&self) -> bool {
        self.members.keys().any(|member| self.was_fenced(*member))
    }

    /// Whether a CA rotation is running.
    pub fn is_rotating(&self) -> bool {
        let authority = self.credentials.authority.as_ref();
        authority.is_some_and(|known| known.step.is_some())
    }

    /// Returns a member's own report, if its status stream is open.
    pub fn report_of(&self, member: MemberId) -> Option<&Report> {
        let known = self.members.get(&member)?;
        known
            .report
            .as_deref()
            .filter(|_| known.link == Link::Connected)
    }

    pub fn phase_of(&self, member: MemberId) -> Option<Phase> {
        Some(self.report_of(member)?.phase)
    }

    /// Returns the leader: of all members that claim to lead, the one with the highest term. It counts only
    /// if it reaches a quorum, and if its configuration is committed and not older than the recorded one.
    /// Leaders of an older incarnation do not count.
    pub fn leader(&self, status: &TaskStoreClusterStatus) -> Option<Leader<'_>> {
        let (identity, recorded) = (status.identity.as_ref(), status.membership.as_ref());
        let recorded = recorded.map_or(LogId::default(), |known| known.log_id);
        self.members
            .keys()
            .filter(|id| identity.is_none_or(|known| known.incarnation == id.incarnation()))
            .filter_map(|id| {
                let report = self.report_of(*id)?;
                let raft = report.raft.as_ref().filter(|raft| raft.leads)?;
                let is_current = raft.is_committed && raft.membership.log_id >= recorded;
                is_current.then_some(Leader { id: *id, raft })
            })
            .max_by_key(|leader| leader.raft.term)
            .filter(Leader::has_quorum)
    }
}
