//! Brings new members in, up to the joint change that makes them voters. A scale-out and a replacement share
//! these steps.
//!
//! All steps before that change can be undone: learners are removed from the configuration, and the volumes of members
//! that never became voters are retired.

use crds::MemberId;
use crds::job::JoinStep;

use crate::actions::{MemberAction, PodAction};
use crate::jobs::begin::bootstrap;
use crate::jobs::budget;
use crate::jobs::change::{Change, drop_learners, set_voters};
use crate::jobs::draft::Draft;
use crate::jobs::waiting::Waiting;
use crate::world::Leader;

/// A change that adds members, and its recorded step.
pub struct Joining<'a> {
    pub change: Change<'a>,
    step: &'a JoinStep,
}

impl<'a> Joining<'a> {
    pub fn new(leader: Leader<'a>, step: &'a JoinStep, old: &'a [MemberId]) -> Self {
        let change = Change::new(leader, step.members(), old);
        Self { change, step }
    }

    pub fn is_made(&self) -> bool {
        *self.step != JoinStep::Reserve && self.change.is_made()
    }

    /// Takes the next step, or undoes one if the change is unwanted. Returns the step to record.
    pub fn advance(&self, draft: &mut Draft<'_>, is_unwanted: bool) -> JoinStep {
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
        // A recorded AddLearners may have taken effect without a report. So it is issued again, even if it is
        // unwanted now. Its guard refuses it if the configuration has changed.
        let is_ordered = matches!(self.step, JoinStep::AddLearners(_));
        if is_unwanted && (outside.is_empty() || !is_ordered) {
            drop_learners(draft, leader);
            // This step is recorded together with the configuration that contains the learners. From then on,
            // reports with an older configuration do not count.
            return JoinStep::CatchUp(new);
        }
        if !outside.is_empty() {
            if is_unwanted || bootstrap::stamp(draft, &outside) {
                draft.act(MemberAction::AddLearners(leader.guard(), outside));
            } else if !is_ordered {
                return JoinStep::CreateMembers(new);
            }
            return JoinStep::AddLearners(new);
        }
        let mut behind = new.clone();
        behind.retain(|member| !leader.is_caught_up(*member));
        if !behind.is_empty() {
            draft.wait(Waiting::CatchUp(behind));
            return JoinStep::CatchUp(new);
        }
        let is_safe =
            are_counted(draft, &new) && budget::is_closed(draft) && self.change.can_commit(draft);
        match is_safe && !set_voters(draft, leader, self.change.voters()) {
            true => JoinStep::HandOver(new),
            false => JoinStep::Promote(new),
        }
    }

    /// Whether none of the new members is in the configuration, so that nothing has to be undone there. During the
    /// step AddLearners, they may be learners of a configuration that nobody has reported yet.
    pub fn never_joined(&self) -> bool {
        let learners = &self.change.leader.raft.membership.learners;
        !self.change.new.iter().any(|new| learners.contains(new))
            && !matches!(self.step, JoinStep::AddLearners(_))
    }

    /// Whether one of the new members can never become a voter. It may have left the configuration, to which no id
    /// ever returns. It may have been lost for as long as a voter that is replaced. Or it is stuck.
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
            is_lost |=
                draft.is_lost_for_good(&leader, *new) || is_outside(new) && is_stuck(draft, *new);
        }
        is_lost
    }
}

/// Whether the budget counts every new member. Labels the pods that it does not count yet.
fn are_counted(draft: &mut Draft<'_>, new: &[MemberId]) -> bool {
    let mut all = true;
    for member in new {
        // A member that was caught up a moment ago may have lost its pod, which must return before the member votes.
        let pod = draft.observed.present_pod(*member);
        all &= pod.is_some_and(|pod| pod.is_voter);
        if let Some(pod) = pod.filter(|pod| !pod.is_voter) {
            draft.act(PodAction::MarkVoter(pod.seen()));
        }
    }
    all
}

/// Whether a new member can only start on another volume. The operation must be overdue, and nothing is heard
/// from the member. Its pod is on a node, or its volume is bound to a node that takes no pods. Any other
/// trouble of a pod would be the same with another volume.
fn is_stuck(draft: &Draft<'_>, member: MemberId) -> bool {
    let pod = draft.observed.pod_of(member);
    let is_bound = pod.is_some_and(|pod| match &pod.trouble {
        None => pod.node.is_some(),
        Some(trouble) => trouble.is_of_volume(),
    });
    draft.is_overdue() && is_bound && draft.observed.report_of(member).is_none()
}
