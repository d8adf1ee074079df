//! `Plan`, and the `Draft` that the planning phases build it in.

use std::collections::BTreeMap;

use crds::job::{BootstrapStep, Job};
use crds::status::{BackupStatus, Identity, MemberStatus, Operation};
use crds::{MemberId, TaskStoreCluster, TaskStoreClusterStatus};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::health::StoreHealth;
use super::remedy::{Desired, Remedies};
use super::reports::{
    AccessState, AppPodsState, BackupReadiness, Condition, QuotaState, RotationProgress, Scaling,
};
use super::waiting::{Ends, Waiting, patience_ends};
use crate::actions::{Action, CertificateAction, DeleteReason, PodAction};
use crate::world::backups::Requests;
use crate::world::sizes::{Resource, Size};
use crate::world::{self, Leader, Names, Observed, Volume};

/// After this time an operation is reported as overdue, and steps that may never finish are abandoned.
pub const OPERATION_OVERDUE_AFTER: SignedDuration = SignedDuration::from_mins(10);

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// Status with the progress that must be recorded before any action is taken.
    pub progress: TaskStoreClusterStatus,
    /// What the plan was made from, and status reports.
    pub health: StoreHealth,
    pub actions: Vec<Action>,
    pub waiting: Vec<Waiting>,
    pub wake_at: Option<Timestamp>,
    /// `None` without `spec.backup`, or if the backup phase was skipped.
    pub backup_ready: Option<BackupReadiness>,
    pub rotation: Option<RotationProgress>,
    /// `None` leaves the AccessReady or DefaultAccessReady condition unchanged.
    pub access_state: Option<AccessState>,
    /// `None` leaves the QuotasReady condition unchanged.
    pub quota_state: Option<QuotaState>,
    /// The TakeoverReady condition, as far as a standby's member or a primary's leader reports it.
    pub takeover: Option<Condition>,
    /// Empty leaves the ScalingLimited condition unchanged.
    pub scaling: Vec<Scaling>,
    /// `None` if there are no app pods, or if they match the spec apart from their number.
    pub app_pods: Option<AppPodsState>,
}

impl Plan {
    pub fn must_record(&self, cluster: &TaskStoreCluster) -> bool {
        self.progress != *world::recorded(cluster)
    }

    pub fn backup(&self) -> BackupStatus {
        self.progress.backup.clone().unwrap_or_default()
    }
}

/// Placeholder until an identity is recorded.
static PLACEHOLDER: Identity = Identity {
    cluster_id: String::new(),
    incarnation: 0,
    founders: Vec::new(),
    initialized: false,
};

pub struct Draft<'a> {
    pub cluster: &'a TaskStoreCluster,
    pub observed: &'a Observed,
    pub now: Timestamp,
    pub names: Names<'a>,
    /// Until an identity is recorded, only `init::identity` runs.
    pub identity: &'a Identity,
    pub recorded: &'a TaskStoreClusterStatus,
    pub leader: Option<Leader<'a>>,
    pub desired: Desired<'a>,
    remedies: BTreeMap<MemberId, Remedies>,
    pub plan: Plan,
    /// The members of each merged wait, by its index in `plan.waiting`.
    shared: Vec<(usize, Vec<MemberId>)>,
}

impl<'a> Draft<'a> {
    pub fn new(cluster: &'a TaskStoreCluster, observed: &'a Observed, now: Timestamp) -> Self {
        let recorded = world::recorded(cluster);
        let leader = observed.leader(recorded);
        let plan = Plan {
            progress: recorded.clone(),
            health: StoreHealth::of(recorded, observed, leader, now),
            ..Plan::default()
        };
        let mut draft = Self {
            cluster,
            observed,
            now,
            names: Names(world::cluster_name(cluster)),
            identity: world::identity(cluster).unwrap_or(&PLACEHOLDER),
            recorded,
            leader,
            desired: Desired::of(cluster, observed, now),
            remedies: BTreeMap::new(),
            plan,
            shared: Vec::new(),
        };
        let with_pods = observed.pods.values().map(|it| it.member);
        for member in with_pods.chain(observed.volumes.values().map(|it| it.member)) {
            let volume = draft.own_volume(member);
            let compare = || draft.desired.remedies(member, volume);
            draft.remedies.entry(member).or_insert_with(compare);
        }
        draft
    }

    pub fn remedies(&self, member: MemberId) -> Remedies {
        self.remedies.get(&member).cloned().unwrap_or_default()
    }

    pub fn voters_with(&self, needs: impl Fn(Remedies) -> bool) -> Vec<MemberId> {
        let voters = self.voters().into_iter();
        voters.filter(|it| needs(self.remedies(*it))).collect()
    }

    pub fn size(&self, resource: Resource) -> Size {
        resource.pick(self.desired.memory, self.desired.storage)
    }

    /// Returns the leader, once the store is recorded as initialized.
    pub fn serving(&self) -> Option<Leader<'a>> {
        self.leader.filter(|_| self.identity.initialized)
    }

    pub fn requests(&self) -> &'a Requests {
        &self.observed.backups.requests
    }

    pub fn act(&mut self, action: impl Into<Action>) {
        self.plan.actions.push(action.into());
    }

    /// Deletes a member's certificate and returns true once it is gone. Requeues immediately, because Secrets are not
    /// watched.
    pub fn delete_certificate(&mut self, member: MemberId) -> bool {
        let is_gone = self.observed.credentials.withdrawn.contains(&member);
        if !is_gone {
            self.act(CertificateAction::Delete(member));
            self.wake_at(self.now);
        }
        is_gone
    }

    /// Deletes a member's pod. Returns false if there is none, or if it is being deleted already.
    pub fn delete_pod(&mut self, member: MemberId, why: DeleteReason) -> bool {
        let pod = self.observed.present_pod(member);
        if let Some(pod) = pod {
            self.act(PodAction::Delete(pod.seen(), why));
        }
        pod.is_some()
    }

    pub fn wait(&mut self, waiting: Waiting) {
        if waiting.info(self.names).ends == Ends::Usually
            && let Some(at) = patience_ends(self.cluster)
        {
            self.is_due_at(at);
        }
        if !self.plan.waiting.contains(&waiting) {
            self.plan.waiting.push(waiting);
        }
    }

    /// Records a wait for a member. Waits that differ only in their members are merged into one message.
    pub fn wait_for(&mut self, member: MemberId, waiting: impl Fn(Vec<MemberId>) -> Waiting) {
        for (at, members) in &mut self.shared {
            if self.plan.waiting[*at] == waiting(members.clone()) {
                members.push(member);
                return self.plan.waiting[*at] = waiting(members.clone());
            }
        }
        self.shared.push((self.plan.waiting.len(), vec![member]));
        self.plan.waiting.push(waiting(vec![member]));
    }

    pub fn wake_at(&mut self, at: Timestamp) {
        self.plan.wake_at = Some(self.plan.wake_at.map_or(at, |known| known.min(at)));
    }

    /// Whether this time has been reached. If not, schedules a requeue for it.
    pub fn is_due_at(&mut self, at: Timestamp) -> bool {
        if at > self.now {
            self.wake_at(at);
        }
        at <= self.now
    }

    pub fn record_backup(&mut self, change: impl FnOnce(&mut BackupStatus)) {
        let mut backup = self.plan.backup();
        change(&mut backup);
        if backup != self.plan.backup() {
            self.plan.progress.backup = Some(backup);
        }
    }

    pub fn record_membership(&mut self) {
        if let Some(leader) = self.leader {
            self.plan.progress.membership = Some(leader.raft.membership.clone());
        }
    }

    /// The incarnation is taken from the founders' IDs.
    pub fn set_identity(&mut self, cluster_id: &str, founders: Vec<MemberId>, initialized: bool) {
        self.plan.progress.identity = Some(Identity {
            cluster_id: cluster_id.to_owned(),
            incarnation: founders.first().map_or(1, |first| first.incarnation()),
            founders,
            initialized,
        });
    }

    /// Whether the membership is in joint consensus or has learners.
    pub fn is_changing(&self) -> bool {
        let membership = self.leader.map(|leader| &leader.raft.membership);
        membership.is_some_and(|known| known.is_joint() || !known.learners.is_empty())
    }

    /// The desired number of voters.
    pub fn replicas(&self) -> usize {
        usize::try_from(self.cluster.spec.voters()).unwrap_or(1)
    }

    pub fn known(&self, member: MemberId) -> Option<&MemberStatus> {
        let mut members = self.recorded.members.iter();
        members.find(|known| known.id == member)
    }

    /// Returns the UID of the member's PVC, which never changes once recorded.
    pub fn recorded_volume(&self, member: MemberId) -> Option<&str> {
        self.known(member)?.pvc_uid.as_deref()
    }

    /// Whether this is the member's original PVC, and not a recreated one with the same name.
    pub fn is_original(&self, volume: &Volume) -> bool {
        let known = self.recorded_volume(volume.member);
        known.is_none_or(|uid| uid == volume.uid)
    }

    /// Returns the member's PVC, unless it was recreated.
    pub fn own_volume(&self, member: MemberId) -> Option<&'a Volume> {
        self.observed
            .volume_of(member)
            .filter(|it| self.is_original(it))
    }

    /// Returns every member ID that appears on a PVC, in status or in the membership.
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

    pub fn next_number(&self) -> u32 {
        let highest = self.seen().map(MemberId::number).max();
        highest.unwrap_or(0).saturating_add(1)
    }

    /// Returns the first member of a new incarnation, which is above the given one and all that were seen.
    pub fn next_member(&self, incarnation: u16) -> MemberId {
        let incarnations = self.seen().map(MemberId::incarnation);
        let highest = incarnations.fold(incarnation, u16::max);
        MemberId::new(highest.saturating_add(1), self.next_number())
    }
}

/// The operation in progress. There is at most one.
impl Draft<'_> {
    pub fn operation(&self) -> Option<&Operation> {
        self.plan.progress.operation.as_ref()
    }

    pub fn job(&self) -> Option<&Job> {
        Some(&self.operation()?.job)
    }

    /// Whether the founders are still being formatted, so none of them has voted.
    pub fn is_formatting(&self) -> bool {
        !self.identity.initialized
            && matches!(self.job(), Some(Job::Bootstrap(BootstrapStep::Format(_))))
    }

    /// Whether `initialize` may have been called, although no member may have reported it.
    pub fn is_initializing(&self) -> bool {
        matches!(
            self.job(),
            Some(Job::Bootstrap(BootstrapStep::Initialize(_)))
        )
    }

    /// Starts an operation. Its ID is the idempotency key for reserving member IDs, so it includes everything that can
    /// distinguish two operations: generation, membership, time and the replaced voter.
    pub fn begin(&mut self, job: Job) {
        let generation = self.cluster.metadata.generation.unwrap_or(0);
        let membership = self.plan.progress.membership.as_ref();
        let index = membership.map_or(0, |known| known.log_id.index);
        let (kind, at) = (job.kind(), self.now.as_millisecond());
        let mut id = format!("{kind:?}-{generation}-{index}-{at}").to_lowercase();
        if let Job::Replace(old, _) = &job {
            id += &format!("-{old}");
        }
        self.plan.progress.operation = Some(Operation {
            id,
            job,
            is_migration: false,
            is_growth: false,
            started_at: Time(self.now),
            deadline: None,
        });
        self.renew_deadline();
    }

    /// Records the next step, unless a different kind of operation is running.
    pub fn step(&mut self, job: Job) {
        let operation = self.plan.progress.operation.as_mut();
        if let Some(operation) = operation.filter(|it| it.job.kind() == job.kind()) {
            operation.job = job;
        }
    }

    pub fn finish(&mut self) {
        self.plan.progress.operation = None;
    }

    pub fn deadline(&self) -> Option<Timestamp> {
        Some(self.operation()?.deadline.as_ref()?.0)
    }

    pub fn is_overdue(&self) -> bool {
        self.deadline().is_some_and(|deadline| deadline <= self.now)
    }

    /// Returns when the operation last made progress.
    pub fn step_began(&self) -> Option<Timestamp> {
        self.deadline().map(|at| at - OPERATION_OVERDUE_AFTER)
    }

    pub fn wake_when_overdue(&mut self) {
        if let Some(deadline) = self.deadline() {
            self.is_due_at(deadline);
        }
    }

    pub fn renew_deadline(&mut self) {
        if let Some(operation) = &mut self.plan.progress.operation {
            operation.deadline = self.now.checked_add(OPERATION_OVERDUE_AFTER).ok().map(Time);
        }
    }

    /// Extends the deadline of an operation that is making progress. Each extension writes status, so it happens only
    /// after half of the time has elapsed.
    pub fn extend_deadline(&mut self) {
        let half = OPERATION_OVERDUE_AFTER / 2;
        if self.deadline().is_some_and(|at| self.is_due_at(at - half)) {
            self.renew_deadline();
            self.wake_at(self.now + half);
        }
    }
}

#[cfg(test)]
mod tests {
    use crds::job::RolloutStep;
    use serde_json::json;

    use super::*;
    use crate::fixtures::cluster;

    #[test]
    fn an_operation_does_not_change_the_step_of_another() {
        let (cluster, observed) = (cluster(json!({})), Observed::default());
        let mut draft = Draft::new(&cluster, &observed, Timestamp::UNIX_EPOCH);
        let rollout = Job::Rollout(RolloutStep::Restart(MemberId(1)));
        draft.begin(rollout.clone());
        draft.step(Job::Bootstrap(BootstrapStep::Initialize(vec![MemberId(1)])));
        assert_eq!(draft.job(), Some(&rollout));
    }
}
