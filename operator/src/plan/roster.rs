//! The roster: the members that should have a pod, from the committed membership and the running operation.

use std::collections::{BTreeMap, BTreeSet};

use crds::job::{AdoptStep, Job};
use crds::{MemberId, TaskStoreClusterStatus};

use super::draft::Draft;
use crate::world::Leader;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberRole {
    /// A voter, or a founder before initialization. The PDB selects its pod.
    Voter,
    Learner,
    /// Reserved by a scale-out or replacement, but not yet added to the membership.
    Joining,
}

impl Draft<'_> {
    pub fn roster(&self) -> BTreeMap<MemberId, MemberRole> {
        roster(&self.plan.progress, self.leader.as_ref())
    }

    pub fn voters(&self) -> BTreeSet<MemberId> {
        let mut roster = self.roster();
        roster.retain(|_, role| *role == MemberRole::Voter);
        roster.into_keys().collect()
    }
}

/// Without a leader, this uses the membership in status. Starting a member that has since been removed is harmless,
/// because nobody elects it; leaving a voter down is not.
pub fn roster(
    progress: &TaskStoreClusterStatus,
    leader: Option<&Leader<'_>>,
) -> BTreeMap<MemberId, MemberRole> {
    let mut roster = BTreeMap::new();
    let Some(identity) = &progress.identity else {
        return roster;
    };
    let mut add = |role, members: &mut dyn Iterator<Item = &MemberId>| {
        roster.extend(members.map(|member| (*member, role)));
    };
    let operation = progress.operation.as_ref().filter(|_| identity.initialized);
    match operation.map(|operation| &operation.job) {
        Some(Job::ScaleOut(step) | Job::Replace(_, step)) => {
            add(MemberRole::Joining, &mut step.members().iter())
        }
        // An adoption also starts the members of a possibly uncommitted membership.
        Some(Job::Adopt(AdoptStep::Inspect(all) | AdoptStep::Start(all))) => {
            add(MemberRole::Learner, &mut all.iter())
        }
        _ => {}
    }
    let reported = leader.map(|leader| &leader.raft.membership);
    match reported.or(progress.membership.as_ref()) {
        Some(known) if identity.initialized => {
            add(MemberRole::Learner, &mut known.learners.iter());
            add(MemberRole::Voter, &mut known.voters.union(&known.joint));
        }
        // No member has reported the initial membership yet.
        _ => add(MemberRole::Voter, &mut identity.founders.iter()),
    }
    roster
}

/// Whether this is the new member of an in-place restore, which is outside the membership until the cutover.
pub fn is_restoring_in_place(progress: &TaskStoreClusterStatus, member: MemberId) -> bool {
    let job = progress.operation.as_ref().map(|operation| &operation.job);
    matches!(job, Some(Job::RestoreInPlace(step)) if step.target().new == member)
}
