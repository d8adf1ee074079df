//! The observed state of one cluster: plain data that depends only on `crds`.
//!
//! It comes from caches and is always slightly stale. Where that could do harm, `apply` rechecks against the API server
//! right before it acts.

mod access;
pub mod access_rules;
mod app_pods;
pub mod backups;
mod budget;
pub mod capacity;
mod cert_lifetimes;
mod cluster;
mod cluster_domain;
pub mod comparison;
mod credentials;
pub mod default_access;
pub mod encryption;
mod format;
pub mod level;
mod member;
mod object;
mod pod;
pub mod quorum;
mod restore;
mod secret_poll;
pub mod sizes;
pub mod standby;
mod templates;
mod volume;

use std::collections::{BTreeMap, BTreeSet};

use crds::job::{InPlaceTarget, Job};
use crds::status::{Identity, LogId};
use crds::{MemberId, TaskStoreCluster, TaskStoreClusterStatus, Violation};

pub use access::{AppliedRules, Issuer, IssuerState, audiences, needed_audience, unknown_keys};
pub use app_pods::{AppPods, Deployment, PublishedBy};
pub use backups::{Backups, RestoreTestPod};
pub use budget::Budget;
use capacity::{AppliedQuotas, Capacity, Snapshot};
pub use cert_lifetimes::{CA_LIFETIME, CertLifetimes, LifetimeError};
pub use cluster::{Key, cluster_name, identity, is_managed, job, key, namespace, recorded, uid};
pub use cluster_domain::{ClusterDomain, InvalidDomain};
pub use credentials::{Authority, Credentials, DefaultSecretProblem, SecretState};
pub use format::{Names, digest, predecessors, rfc3339};
pub use member::{Link, LogPosition, Member, Phase, Raft, Report, RestoreProgress};
pub use object::{Drift, Lifecycle, Object, Owner, Rejected, VersionedRef};
pub use pod::{
    App, BackupAccess, CONFIRMATION_TIME, Crash, Pod, PodAccess, PodPhase, PodProblem, Resize,
    StartMode,
};
pub use quorum::{Guard, Leader};
pub use restore::{InPlaceRestore, Restore, RestoreRequest};
pub use secret_poll::SecretPoll;
use standby::TakeoverReport;
pub use templates::Templates;
pub use volume::{ExpansionStatus, Volume, VolumeState, recreate_from};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Observed {
    /// Id of the cluster's store, once it is recorded in status.
    pub cluster_id: Option<String>,
    /// PVCs labelled with this cluster's name, by PVC name.
    pub volumes: BTreeMap<String, Volume>,
    /// The members' pods, by name.
    pub pods: BTreeMap<String, Pod>,
    pub app_pods: AppPods,
    /// Only the operator reads them, and only in sidecar mode.
    pub templates: Option<Templates>,
    pub client_service: Option<Object>,
    /// Whether that Service also has the pods that are not Ready.
    pub unready_published_by: PublishedBy,
    pub peer_service: Option<Object>,
    pub account: Option<Object>,
    pub budget: Option<Budget>,
    /// Why admission rejected the spec. While this is not empty, the last accepted spec is reconciled instead.
    pub spec_violations: Vec<Violation>,
    /// SHA-256 of each CA in the ConfigMap for clients. Empty if the ConfigMap is missing or must be written again,
    /// and none if it cannot be watched.
    pub published: Option<Vec<String>>,
    pub credentials: Credentials,
    pub issuer: IssuerState,
    pub responses: Responses,
    pub members: BTreeMap<MemberId, Member>,
    /// The result of the last comparison of the members' states.
    pub verdict: comparison::Verdict,
    /// The members' current or last nodes that are cordoned or tainted for removal. Empty if the operator may not watch
    /// nodes.
    pub draining_nodes: BTreeSet<String>,
    /// Nodes with pods of this cluster that run Kubernetes older than 1.32. Set only if the spec is affected by that.
    pub old_nodes: BTreeSet<String>,
    /// Whether all nodes for members have a zone label. Only set if the spec requires members to be spread.
    pub has_zones: bool,
    /// An eligible node without a pod of this cluster. Set only while two pods share a node, and only if the operator
    /// may watch nodes.
    pub free_node: Option<String>,
    /// The zones that have an eligible node for another member. Set only while two members share a zone, and only
    /// if the operator may watch nodes.
    pub free_zones: BTreeSet<String>,
    /// Members whose current or last node is not known to match the spec's node selector and required node affinity.
    pub on_excluded_nodes: BTreeSet<MemberId>,
    /// The TaskStoreRestore that provides the cluster's initial data, until that restore has finished.
    pub restore: Option<Restore>,
    /// Unfinished in-place restores, oldest first.
    pub in_place: Vec<InPlaceRestore>,
    pub restore_test: Option<RestoreTestPod>,
    pub default_image: String,
    pub lifetimes: CertLifetimes,
    pub cluster_domain: ClusterDomain,
    pub backups: Backups,
}

/// Responses that no watch reports. Kept in memory only: a new operator repeats the requests.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Responses {
    /// Rejected PVC expansions, with the requested size in bytes.
    pub rejected_expansion: BTreeMap<MemberId, Rejected<u64>>,
    /// Rejected resizes, with the pod's UID and the requested memory limit in bytes.
    pub rejected_resize: BTreeMap<MemberId, Rejected<(String, u64)>>,
    /// The last rejected pod or PVC of a member.
    pub rejected_create: Option<Rejected<(MemberId, sizes::Resource)>>,
    /// The last rejected restore test pod, with its location.
    pub rejected_restore_test: Option<Rejected<String>>,
    pub applied_rules: Option<AppliedRules>,
    pub applied_quotas: Option<AppliedQuotas>,
    /// The last snapshot that a rolling update requested and got.
    pub snapshot: Option<Snapshot>,
}

impl Observed {
    /// Whether the member's PVC was deleted and is only kept alive by its pod.
    pub fn is_volume_terminating(&self, member: MemberId) -> bool {
        let volume = self.volume_of(member);
        volume.is_some_and(|volume| volume.lifecycle == Lifecycle::Deleting)
            && self.pod_of(member).is_some()
    }

    /// Ignores volumes of other stores: a previous cluster with this name may have left one with the same member ID.
    pub fn volume_of(&self, member: MemberId) -> Option<&Volume> {
        let is_ours = |volume: &&Volume| {
            let known = self.cluster_id.as_ref();
            volume.member == member && known.is_none_or(|known| *known == volume.cluster_id)
        };
        let ours = self.volumes.values().filter(is_ours);
        ours.min_by_key(|volume| volume.state == VolumeState::Retired)
    }

    /// Whether the pod was created for an earlier PVC than the formatted one that it mounts. Only a backup tool does
    /// that, by restoring both.
    pub fn is_restored(&self, pod: &Pod) -> bool {
        self.volume_of(pod.member).is_some_and(|volume| {
            volume.state == VolumeState::Formatted && volume.uid != pod.volume_uid
        })
    }

    /// Whether the member's PVC is not the one that its volume was formatted under, so that it cannot restart.
    pub fn is_recreated(&self, status: &TaskStoreClusterStatus, member: MemberId) -> bool {
        let Some(volume) = self.volume_of(member).filter(|volume| volume.is_in_use()) else {
            return false;
        };
        let known = status.members.iter().find(|known| known.id == member);
        let recorded = known.and_then(|known| known.pvc_uid.as_ref());
        let (pod, report) = (self.present_pod(member), self.report_of(member));
        recorded.is_some_and(|uid| *uid != volume.uid)
            || pod.is_some_and(|pod| self.is_restored(pod))
            || report.is_some_and(|report| report.stamped.is_some())
    }

    /// Whether so many PVCs were recreated that the store would not survive a restart of its pods.
    pub fn is_quorum_recreated(&self, status: &TaskStoreClusterStatus) -> bool {
        let membership = status.membership.as_ref();
        membership.is_some_and(|it| !quorum::is_quorum(it, |id| !self.is_recreated(status, id)))
    }

    /// Returns the volumes that bootstrap skipped because they contained other data.
    pub fn skipped_volumes(&self, identity: &Identity) -> impl Iterator<Item = &Volume> {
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

    pub fn present_pod(&self, member: MemberId) -> Option<&Pod> {
        self.pod_of(member)
            .filter(|pod| pod.lifecycle == Lifecycle::Present)
    }

    pub fn present_pods(&self) -> impl Iterator<Item = &Pod> {
        self.pods
            .values()
            .filter(|pod| pod.lifecycle == Lifecycle::Present)
    }

    pub fn node_of(&self, member: MemberId) -> Option<&String> {
        self.pod_of(member)?.node.as_ref()
    }

    pub fn is_ready(&self, member: MemberId) -> bool {
        let pod = self.pod_of(member);
        pod.is_some_and(|pod| pod.is_up() && pod.ready)
    }

    /// Whether the scheduler finds no node for the member's pod, for example after an eviction.
    pub fn is_unschedulable(&self, member: MemberId) -> bool {
        self.pod_of(member).is_some_and(|pod| {
            pod.node.is_none() && matches!(pod.problem, Some(PodProblem::Unschedulable(_)))
        })
    }

    pub fn is_node_draining(&self, member: MemberId) -> bool {
        let node = self.node_of(member);
        node.is_some_and(|node| self.draining_nodes.contains(node))
    }

    /// Returns what the first member of a restored store has to restore.
    pub fn restore_request(&self, cluster: &TaskStoreCluster) -> Option<&RestoreRequest> {
        match (&self.restore, job(cluster)) {
            (Some(Restore::Resolved(request)), _) => Some(request),
            (_, Some(Job::RestoreInPlace(step))) => {
                self.in_place_of(step.target())?.request.as_ref()
            }
            _ => None,
        }
    }

    /// Returns the in-place restore of an operation, unless it was deleted or has finished.
    pub fn in_place_of(&self, job: &InPlaceTarget) -> Option<&InPlaceRestore> {
        self.in_place.iter().find(|it| it.uid == job.restore_uid)
    }

    /// Returns the number of pods with the voter label, which is what the PDB selects.
    pub fn voter_pod_count(&self) -> usize {
        self.pods.values().filter(|pod| pod.is_voter).count()
    }

    pub fn was_fenced(&self, member: MemberId) -> bool {
        let known = self.members.get(&member);
        known.is_some_and(|known| known.report.as_ref().is_some_and(|last| last.is_fenced))
    }

    pub fn is_any_fenced(&self) -> bool {
        self.members.keys().any(|member| self.was_fenced(*member))
    }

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

    pub fn capacity(&self, leader: MemberId) -> Option<&Capacity> {
        self.report_of(leader)?.capacity.as_deref()
    }

    pub fn takeover(&self, member: MemberId) -> Option<&TakeoverReport> {
        self.report_of(member)?.takeover.as_deref()
    }

    /// The pods of a store that is sealed or fails its successor check are not Ready, so that its Service has no
    /// endpoints. To heal and update it, the operator treats those that the leader reports as caught up as Ready.
    pub fn infer_readiness(&mut self, status: &TaskStoreClusterStatus) {
        let Some(leader) = self.leader(status) else {
            return;
        };
        let failed_check = self
            .takeover(leader.id)
            .and_then(|it| it.failed_check.as_ref());
        if status.successor.is_none() && failed_check.is_none() {
            return;
        }
        let mut caught_up = leader.raft.membership.members();
        caught_up.retain(|member| leader.is_caught_up(*member));
        for pod in self.pods.values_mut() {
            pod.ready = pod.runs() && caught_up.contains(&pod.member);
        }
    }

    pub fn phase_of(&self, member: MemberId) -> Option<Phase> {
        Some(self.report_of(member)?.phase)
    }

    /// Returns the self-declared leader with the highest term in the current incarnation, provided that it reaches a
    /// quorum and its membership is committed and not older than the one in status.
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
