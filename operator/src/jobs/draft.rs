//! A plan, and the draft of one with the inputs that all phases read.

use crds::status::{BackupStatus, Identity, MemberStatus, Operation, OperationKind};
use crds::{MemberId, TaskStoreCluster, TaskStoreClusterStatus};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::reports::{Readiness, Rotating, Ruled};
use super::steps::{ChangeStep, Steps};
use super::waiting::Waiting;
use super::wanted::Wanted;
use crate::actions::{Action, CertificateAction, PodAction, PodEnd};
use crate::world::{self, Leader, Life, Observed, Volume};

/// An operation is overdue after this time. Status reports it then, and steps that might never end are given
/// up.
const OPERATION_OVERDUE_AFTER: SignedDuration = SignedDuration::from_mins(10);

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// Status with the progress that must be recorded before any action is taken.
    pub progress: TaskStoreClusterStatus,
    pub actions: Vec<Action>,
    pub waiting: Vec<Waiting>,
    pub wake_at: Option<Timestamp>,
    /// State of the backups. None without `spec.backup`, and while the phase `backups` is skipped.
    pub backup_ready: Option<Readiness>,
    /// The CA rotation in flight. Nothing else waits for it.
    pub rotation: Option<Rotating>,
    /// Whether the rules of access count. None: the condition stays as it was.
    pub ruled: Option<Ruled>,
}

impl Plan {
    /// Whether status must be written before any action.
    pub fn must_record(&self, cluster: &TaskStoreCluster) -> bool {
        self.progress != cluster.status.clone().unwrap_or_default()
    }

    /// Returns what status records of the backups.
    pub fn backup(&self) -> BackupStatus {
        self.progress.backup.clone().unwrap_or_default()
    }
}

/// The identity of a cluster that has none yet.
static NOBODY: Identity = Identity {
    cluster_id: String::new(),
    incarnation: 0,
    founders: Vec::new(),
    initialized: false,
};

pub struct Draft<'a> {
    pub cluster: &'a TaskStoreCluster,
    pub observed: &'a Observed,
    pub now: Timestamp,
    /// The recorded identity. Until one is recorded, only `begin::identity` plans.
    pub identity: &'a Identity,
    pub recorded: TaskStoreClusterStatus,
    pub leader: Option<Leader<'a>>,
    pub wanted: Wanted<'a>,
    pub plan: Plan,
}

impl<'a> Draft<'a> {
    pub fn new(cluster: &'a TaskStoreCluster, observed: &'a Observed, now: Timestamp) -> Self {
        let recorded = cluster.status.clone().unwrap_or_default();
        let leader = observed.leader(recorded.identity.as_ref(), recorded.membership.as_ref());
        let wanted = Wanted::of(cluster, observed);
        let plan = Plan {
            progress: recorded.clone(),
            ..Plan::default()
        };
        Self {
            cluster,
            observed,
            now,
            identity: world::identity(cluster).unwrap_or(&NOBODY),
            recorded,
            leader,
            wanted,
            plan,
        }
    }

    pub fn act(&mut self, action: impl Into<Action>) {
        self.plan.actions.push(action.into());
    }

    /// Deletes a member's certificate. Returns true once it is gone. The next pass follows at once, because Secrets are
    /// not watched and no event reports the deletion.
    pub fn withdraw_certificate(&mut self, member: MemberId) -> bool {
        let is_gone = self.observed.credentials.withdrawn.contains(&member);
        if !is_gone {
            self.act(CertificateAction::Delete(member));
            self.wake_at(self.now);
        }
        is_gone
    }

    /// Deletes a member's pod. Returns false if there is none, or if it is being deleted already.
    pub fn end_pod(&mut self, member: MemberId, why: PodEnd) -> bool {
        let pod = self.observed.pod_of(member);
        let pod = pod.filter(|pod| pod.life == Life::Present);
        if let Some(pod) = pod {
            self.act(PodAction::Delete(pod.seen(), why));
        }
        pod.is_some()
    }

    pub fn wait(&mut self, waiting: Waiting) {
        let mut known = self.plan.waiting.iter_mut();
        if !known.any(|known| known.absorb(&waiting)) {
            self.plan.waiting.push(waiting);
        }
    }

    pub fn wake_at(&mut self, at: Timestamp) {
        self.plan.wake_at = Some(self.plan.wake_at.map_or(at, |known| known.min(at)));
    }

    /// Whether this moment has come. If not, the plan wakes then.
    pub fn has_come(&mut self, at: Timestamp) -> bool {
        if at > self.now {
            self.wake_at(at);
        }
        at <= self.now
    }

    /// Changes what status records of the backups.
    pub fn note_backup(&mut self, change: impl FnOnce(&mut BackupStatus)) {
        let mut backup = self.plan.backup();
        change(&mut backup);
        if backup != self.plan.backup() {
            self.plan.progress.backup = Some(backup);
        }
    }

    /// Records the committed configuration that the leader reports.
    pub fn note_membership(&mut self) {
        if let Some(leader) = self.leader {
            self.plan.progress.membership = Some(leader.raft.membership.to_status());
        }
    }

    /// Records which store this cluster is. Its founders tell the incarnation.
    pub fn note_identity(&mut self, cluster_id: &str, founders: Vec<MemberId>, initialized: bool) {
        self.plan.progress.identity = Some(Identity {
            cluster_id: cluster_id.to_owned(),
            incarnation: founders.first().map_or(1, |first| first.incarnation()),
            founders,
            initialized,
        });
    }

    /// Whether a change of the members is half done.
    pub fn is_changing(&self) -> bool {
        let membership = self.leader.map(|leader| &leader.raft.membership);
        membership.is_some_and(|known| known.is_joint() || !known.learners.is_empty())
    }

    pub fn replicas(&self) -> usize {
        usize::try_from(self.cluster.spec.replicas).unwrap_or(1)
    }

    /// Returns what status says of a member.
    pub fn known(&self, member: MemberId) -> Option<&MemberStatus> {
        let mut members = self.recorded.members.iter();
        members.find(|known| known.id == member)
    }

    /// Returns the UID of the one volume that a member has for life, once it was seen.
    pub fn recorded_volume(&self, member: MemberId) -> Option<&str> {
        self.known(member)?.pvc_uid.as_deref()
    }

    /// Whether the volume is its member's own, and not a later one of the same name.
    pub fn is_the_one(&self, volume: &Volume) -> bool {
        let known = self.recorded_volume(volume.member);
        known.is_none_or(|uid| uid == volume.uid)
    }

    /// Returns every member that volumes, status or the configuration show, whatever became of it.
    fn seen(&self) -> impl Iterator<Item = MemberId> {
        let volumes = self.observed.volumes.values().map(|volume| volume.member);
        let recorded = self.recorded.members.iter().map(|known| known.id);
        let config = self.plan.progress.membership.iter();
        let config = config.flat_map(|known| known.voters.iter().chain(&known.learners));
        let founders = self.identity.founders.iter();
        volumes
            .chain(recorded)
            .chain(config.chain(founders).copied())
    }

    /// Returns a number that no member has had.
    pub fn next_number(&self) -> u32 {
        let highest = self.seen().map(MemberId::number).max();
        highest.unwrap_or(0).saturating_add(1)
    }

    /// Returns the first member of a new incarnation, which is above the given one and all that were seen.
    pub fn next_member(&self, incarnation: u16) -> MemberId {
        let highest = self
            .seen()
            .map(MemberId::incarnation)
            .fold(incarnation, u16::max);
        MemberId::new(highest.saturating_add(1), self.next_number())
    }
}

/// The operation in flight, of which there is at most one.
impl Draft<'_> {
    pub fn operation(&self) -> Option<&Operation> {
        self.plan.progress.operation.as_ref()
    }

    pub fn is_operation(&self, kind: OperationKind) -> bool {
        self.operation()
            .is_some_and(|operation| operation.kind == kind)
    }

    pub fn is_step<S: Steps>(&self, step: S) -> bool {
        self.operation().and_then(S::of) == Some(step)
    }

    /// Begins an operation. Its id is made of what differs between two of them, because member numbers are reserved under
    /// it: the spec, the configuration and the time.
    pub fn begin<S: Steps>(
        &mut self,
        kind: OperationKind,
        step: S,
        members: Vec<MemberId>,
    ) -> &mut Operation {
        debug_assert!(S::KINDS.contains(&kind), "{kind:?} has other steps");
        let generation = self.cluster.metadata.generation.unwrap_or(0);
        let membership = self.plan.progress.membership.as_ref();
        let index = membership.map_or(0, |known| known.log_id.index);
        let at = self.now.as_millisecond();
        let id = format!("{kind:?}-{generation}-{index}-{at}");
        self.plan.progress.operation.insert(Operation {
            id: id.to_lowercase(),
            kind,
            step: step.stored(),
            members,
            replaces: None,
            restore_uid: None,
            started_at: Time(self.now),
            deadline: self.now.checked_add(OPERATION_OVERDUE_AFTER).ok().map(Time),
        })
    }

    /// Begins the replacement of this voter.
    pub fn replace(&mut self, victim: MemberId) {
        let operation = self.begin(OperationKind::Replace, ChangeStep::Reserve, Vec::new());
        operation.id += &format!("-{victim}");
        operation.replaces = Some(victim);
    }

    /// Records the next step of a job, if the operation in flight is one of that job.
    pub fn step<S: Steps>(&mut self, step: S) {
        let operation = self.plan.progress.operation.as_mut();
        if let Some(operation) = operation.filter(|it| S::KINDS.contains(&it.kind)) {
            operation.step = step.stored();
        }
    }

    pub fn finish(&mut self) {
        self.plan.progress.operation = None;
    }

    fn deadline(&self) -> Option<Timestamp> {
        Some(self.operation()?.deadline.as_ref()?.0)
    }

    /// Whether the deadline of the operation has passed.
    pub fn is_overdue(&self) -> bool {
        self.deadline().is_some_and(|deadline| deadline <= self.now)
    }

    /// Wakes at the operation's deadline, because no event reports that it has passed.
    pub fn wake_when_overdue(&mut self) {
        if let Some(deadline) = self.deadline() {
            self.has_come(deadline);
        }
    }

    /// Extends the deadline of an operation that makes progress.
    pub fn put_off_deadline(&mut self) {
        let now = self.now;
        let operation = self.plan.progress.operation.as_mut();
        let deadline = operation.and_then(|operation| operation.deadline.as_mut());
        let Some(deadline) = deadline else { return };
        // Each extension is a write to status, so it waits until half of the time has passed.
        if deadline.0.duration_since(now) <= OPERATION_OVERDUE_AFTER / 2 {
            deadline.0 = now + OPERATION_OVERDUE_AFTER;
        }
        let next = deadline.0 - OPERATION_OVERDUE_AFTER / 2;
        self.wake_at(next);
    }
}
