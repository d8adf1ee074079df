//! Adds new members as learners and promotes them. Shared by scale-out and replacement.
//!
//! Every step before the promotion can be rolled back: learners are removed, and their PVCs are retired.

use crds::MemberId;
use crds::job::JoinStep;

use crate::actions::{MemberAction, PodAction};
use crate::plan::budget;
use crate::plan::change::{Change, drop_learners, set_voters};
use crate::plan::draft::Draft;
use crate::plan::init::bootstrap;
use crate::plan::waiting::Waiting;
use crate::world::Leader;

pub struct Joining<'a> {
    pub change: Change<'a>,
    step: &'a JoinStep,
}

impl<'a> Joining<'a> {
    pub fn new(leader: Leader<'a>, step: &'a JoinStep, old: &'a [MemberId]) -> Self {
        let change = Change::new(leader, step.members(), old);
        Self { change, step }
    }

    pub fn is_done(&self) -> bool {
        *self.step != JoinStep::Reserve && self.change.is_done()
    }

    /// Takes the next step, or rolls one back if the change is cancelled. Returns the step to record.
    pub fn advance(&self, draft: &mut Draft<'_>, is_cancelled: bool) -> JoinStep {
        let (leader, new) = (&self.change.leader, self.change.new.to_vec());
        if *self.step == JoinStep::Reserve {
            let lacking = draft.replicas().saturating_sub(leader.voters().len());
            let count = if self.change.old.is_empty() {
                lacking
            } else {
                1
            };
            let (leader, count) = (leader.id, u32::try_from(count).unwrap_or(0));
            draft.act(MemberAction::Reserve { leader, count });
            return JoinStep::Reserve;
        }
        let mut outside = new.clone();
        outside.retain(|member| !leader.raft.membership.contains(*member));
        // A recorded AddLearners may have taken effect without being reported, so it is repeated even when cancelled.
        // Its precondition fails if the membership has changed.
        let is_requested = matches!(self.step, JoinStep::AddLearners(_));
        if is_cancelled && (outside.is_empty() || !is_requested) {
            drop_learners(draft, leader);
            // This step is recorded together with the membership that contains the learners, so older reports are
            // ignored from then on.
            return JoinStep::CatchUp(new);
        }
        if !outside.is_empty() {
            if is_cancelled || bootstrap::format_volumes(draft, &outside) {
                draft.act(MemberAction::AddLearners(leader.guard(), outside));
            } else if !is_requested {
                return JoinStep::CreateMembers(new);
            }
            return JoinStep::AddLearners(new);
        }
        let mut behind = new.clone();
        // The successor of a sole voter must also be in the Service before it is the only member.
        behind.retain(|member| {
            !leader.is_caught_up(*member)
                || (leader.voters().contains(member) && !draft.observed.is_ready(*member))
        });
        if !behind.is_empty() {
            draft.wait(Waiting::CatchUp(behind));
            return JoinStep::CatchUp(new);
        }
        let is_safe =
            are_counted(draft, &new) && budget::is_closed(draft) && self.change.can_commit(draft);
        let mut voters = self.change.voters();
        if voters.is_disjoint(leader.voters()) {
            // A sole voter has nobody to transfer leadership to, so it stays until its successor votes.
            voters.insert(leader.id);
        }
        match is_safe && !set_voters(draft, leader, voters) {
            true => JoinStep::HandOver(new),
            false => JoinStep::Promote(new),
        }
    }

    /// Whether there is nothing to roll back in the membership. During AddLearners, the new members may be learners in
    /// a membership that has not been reported yet.
    pub fn never_joined(&self) -> bool {
        let learners = &self.change.leader.raft.membership.learners;
        !self.change.new.iter().any(|new| learners.contains(new))
            && !matches!(self.step, JoinStep::AddLearners(_))
    }

    /// Whether a new member can never become a voter: it was removed (IDs never rejoin), is due for replacement itself,
    /// or is stuck.
    pub fn has_failed(&self, draft: &mut Draft<'_>) -> bool {
        let Change { leader, new, .. } = self.change;
        let is_outside = |member: &MemberId| !leader.raft.membership.contains(*member);
        let had_joined = !matches!(
            self.step,
            JoinStep::CreateMembers(_) | JoinStep::AddLearners(_)
        );
        if had_joined && new.iter().any(is_outside) {
            return true;
        }
        let mut is_lost = false;
        for new in new {
            is_lost |= draft.is_due_for_replacement(*new)
                || is_outside(new) && (is_stuck(draft, *new) || awaits_old_volume(draft, *new));
        }
        is_lost
    }
}

/// Whether the PDB selects every new member. Labels the pods that it does not.
fn are_counted(draft: &mut Draft<'_>, new: &[MemberId]) -> bool {
    let mut all = true;
    for member in new {
        // A member that just caught up may have lost its pod since. It must be back before the promotion.
        let pod = draft.observed.present_pod(*member);
        all &= pod.is_some_and(|pod| pod.is_voter);
        if let Some(pod) = pod.filter(|pod| !pod.is_voter) {
            draft.act(PodAction::MarkVoter(pod.seen()));
        }
    }
    all
}

/// Whether a new member's PVC is unbound, and requests a storage class or a size that is no longer wanted.
fn awaits_old_volume(draft: &Draft<'_>, member: MemberId) -> bool {
    let wanted = draft.cluster.spec.storage.class_name.as_deref();
    draft.own_volume(member).is_some_and(|volume| {
        volume.capacity_bytes.is_none()
            && volume.settings.is_some()
            && (volume.requested_class() != wanted
                || volume.requested_bytes > draft.desired.storage.wanted())
    })
}

/// Whether a new member needs a different volume: the operation is overdue, the member has not reported, and its pod is
/// either scheduled or pinned by its volume to an unavailable node. Other pod problems would recur with a new volume.
fn is_stuck(draft: &Draft<'_>, member: MemberId) -> bool {
    let pod = draft.observed.pod_of(member);
    let is_bound = pod.is_some_and(|pod| match &pod.problem {
        None => pod.node.is_some(),
        Some(problem) => problem.is_volume_affinity(),
    });
    draft.is_overdue() && is_bound && draft.observed.report_of(member).is_none()
}
