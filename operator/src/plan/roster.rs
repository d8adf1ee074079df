//! The roster: the members that should have a pod, from the committed membership and the running operation.

use std::collections::{BTreeMap, BTreeSet};

use crds::job::{AdoptStep, Job};
use crds::{MemberId, TaskStoreClusterStatus};

use super::draft::Draft;
use crate::world::Leader;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seat {
    /// A voter, or a founder before initialization. The PDB selects its pod.
    Voter,
    Learner,
    /// Reserved by a scale-out or replacement, but not yet added to the membership.
    Joining,
}

impl Draft<'_> {
    pub fn seats(&self) -> BTreeMap<MemberId, Seat> {
        roster(&self.plan.progress, self.leader.as_ref())
    }

    pub fn voters(&self) -> BTreeSet<MemberId> {
        let mut seats = self.seats();
        seats.retain(|_, seat| *seat == Seat::Voter);
        seats.into_keys().collect()
    }
}

/// Without a leader, this uses the membership in status. Starting a member that has since been removed is harmless,
/// because nobody elects it; leaving a voter down is not.
pub fn roster(
    progress: &TaskStoreClusterStatus,
    leader: Option<&Leader<'_>>,
) -> BTreeMap<MemberId, Seat> {
    let mut seats = BTreeMap::new();
    let Some(identity) = &progress.identity else {
        return seats;
    };
    let mut add = |seat, members: &mut dyn Iterator<Item = &MemberId>| {
        seats.extend(members.map(|member| (*member, seat)));
    };
    let operation = progress.operation.as_ref().filter(|_| identity.initialized);
    match operation.map(|operation| &operation.job) {
        Some(Job::ScaleOut(step) | Job::Replace(_, step)) => {
            add(Seat::Joining, &mut step.members().iter())
        }
        // An adoption also starts the members of a possibly uncommitted membership.
        Some(Job::Adopt(AdoptStep::Inspect(all) | AdoptStep::Start(all))) => {
            add(Seat::Learner, &mut all.iter())
        }
        _ => {}
    }
    let reported = leader.map(|leader| &leader.raft.membership);
    match reported.or(progress.membership.as_ref()) {
        Some(known) if identity.initialized => {
            add(Seat::Learner, &mut known.learners.iter());
            add(Seat::Voter, &mut known.voters.union(&known.joint));
        }
        // No member has reported the initial membership yet.
        _ => add(Seat::Voter, &mut identity.founders.iter()),
    }
    seats
}

/// Whether this is the new member of an in-place restore, which is outside the membership until the cutover.
pub fn is_beside(progress: &TaskStoreClusterStatus, member: MemberId) -> bool {
    let job = progress.operation.as_ref().map(|operation| &operation.job);
    matches!(job, Some(Job::RestoreInPlace(step)) if step.ordered().new == member)
}
