//! Lists the members that should have a pod, from Raft's committed configuration and the operation in flight.

use std::collections::{BTreeMap, BTreeSet};

use crds::job::{AdoptStep, Job};
use crds::{MemberId, TaskStoreClusterStatus};

use super::draft::Draft;
use crate::world::Leader;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seat {
    /// A voter of the configuration, or a founder of the first one. The disruption budget counts its pod.
    Voter,
    Learner,
    /// A new member of a scale-out or a replacement, which is in no configuration yet.
    Joining,
}

impl Draft<'_> {
    /// Returns the members that should have a pod, as the operation in flight leaves them.
    pub fn seats(&self) -> BTreeMap<MemberId, Seat> {
        roster(&self.plan.progress, self.leader.as_ref())
    }

    pub fn voters(&self) -> BTreeSet<MemberId> {
        let mut seats = self.seats();
        seats.retain(|_, seat| *seat == Seat::Voter);
        seats.into_keys().collect()
    }
}

/// Returns the members that should have a pod. Without a leader, the configuration that was recorded last
/// counts. Starting a member that has left since is harmless, because nobody elects it. Keeping a voter down
/// is not.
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
        // An adoption also starts the members of a configuration that may not have been committed.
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
        // No member has reported the first configuration yet.
        _ => add(Seat::Voter, &mut identity.founders.iter()),
    }
    seats
}

/// Whether a member fills its volume beside the store, and is in no configuration before that stops.
pub fn is_beside(progress: &TaskStoreClusterStatus, member: MemberId) -> bool {
    let job = progress.operation.as_ref().map(|operation| &operation.job);
    matches!(job, Some(Job::RestoreInPlace(step)) if step.ordered().new == member)
}
