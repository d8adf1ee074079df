//! Brings new members in, up to the joint change that makes them voters. A scale-out and a replacement share
//! these steps.
//!
//! ```text
//! Reserve ▶ CreateMembers ▶ AddLearners ▶ CatchUp ▶ the closed budget counts them
//! ```
//!
//! All of these steps can be undone: learners are removed from the configuration, and the volumes of members
//! that never became voters are retired.

use crds::MemberId;

use crate::actions::{MemberAction, PodAction};
use crate::jobs::begin::bootstrap;
use crate::jobs::budget;
use crate::jobs::change::Change;
use crate::jobs::draft::Draft;
use crate::jobs::steps::ChangeStep;
use crate::jobs::waiting::Waiting;
use crate::world::Life;

/// Takes the next step with the new members, or undoes one if the change is unwanted. Returns true once all of them are
/// caught up, and the closed budget counts them.
pub fn advance(draft: &mut Draft<'_>, change: &Change<'_>, is_unwanted: bool) -> bool {
    let leader = &change.leader;
    let membership = &leader.raft.membership;
    if change.new.is_empty() {
        let lacking = draft.replicas().saturating_sub(membership.voters.len());
        let count = if change.old.is_empty() { lacking } else { 1 };
        draft.step(ChangeStep::Reserve);
        draft.act(MemberAction::Reserve {
            leader: leader.id,
            count: u32::try_from(count).unwrap_or(0),
        });
        return false;
    }
    let mut outside = change.new.to_vec();
    outside.retain(|member| !membership.contains(*member));
    // A recorded AddLearners may have taken effect without a report. So it is issued again, even if it is
    // unwanted now. Its guard refuses it if the configuration has changed.
    let is_ordered = change.step == Some(ChangeStep::AddLearners);
    if is_unwanted && (outside.is_empty() || !is_ordered) {
        // This step is recorded together with the configuration that contains the learners. From then on,
        // reports with an older configuration do not count.
        draft.step(ChangeStep::CatchUp);
        let members = membership.learners.iter().copied().collect();
        draft.act(MemberAction::RemoveLearners(leader.guard(), members));
        return false;
    }
    if !outside.is_empty() {
        if !is_ordered {
            draft.step(ChangeStep::CreateMembers);
        }
        if is_unwanted || bootstrap::stamp(draft, &outside) {
            draft.step(ChangeStep::AddLearners);
            draft.act(MemberAction::AddLearners(leader.guard(), outside));
        }
        return false;
    }
    let mut behind = change.new.to_vec();
    behind.retain(|member| !leader.is_caught_up(*member));
    if !behind.is_empty() {
        draft.step(ChangeStep::CatchUp);
        draft.wait(Waiting::CatchUp(behind));
        return false;
    }
    draft.step(ChangeStep::Promote);
    are_counted(draft, change.new) && budget::is_closed(draft)
}

/// Whether the budget counts every new member. Labels the pods that it does not count yet.
fn are_counted(draft: &mut Draft<'_>, new: &[MemberId]) -> bool {
    let mut all = true;
    for member in new {
        let pod = draft.observed.pod_of(*member);
        // A member that was caught up a moment ago may have lost its pod, which must return before the member votes.
        let pod = pod.filter(|pod| pod.life == Life::Present);
        all &= pod.is_some_and(|pod| pod.is_voter);
        if let Some(pod) = pod.filter(|pod| !pod.is_voter) {
            draft.act(PodAction::MarkVoter(pod.seen()));
        }
    }
    all
}

/// Whether none of the new members is in the configuration, so that nothing has to be undone there. During the
/// step AddLearners, they may be learners of a configuration that nobody has reported yet.
pub fn never_joined(change: &Change<'_>) -> bool {
    let learners = &change.leader.raft.membership.learners;
    let mut new = change.new.iter();
    !new.any(|member| learners.contains(member)) && change.step != Some(ChangeStep::AddLearners)
}

/// Whether one of the new members can never become a voter. It may have left the configuration, to which no id
/// ever returns. It may have been lost for as long as a voter that is replaced. Or it is stuck.
pub fn has_failed(draft: &mut Draft<'_>, change: &Change<'_>) -> bool {
    let had_joined = !matches!(
        change.step,
        Some(ChangeStep::Reserve | ChangeStep::CreateMembers | ChangeStep::AddLearners)
    );
    let membership = &change.leader.raft.membership;
    if had_joined && change.new.iter().any(|new| !membership.contains(*new)) {
        return true;
    }
    let mut is_lost = false;
    for new in change.new {
        is_lost |= draft.is_lost_for_good(&change.leader, *new) || is_stuck(draft, change, *new);
    }
    is_lost
}

/// Whether a new member can only start on another volume. The operation must be overdue, and nothing is heard
/// from the member. Its pod is on a node, or its volume is bound to a node that takes no pods. Any other
/// trouble of a pod would be the same with another volume.
fn is_stuck(draft: &Draft<'_>, change: &Change<'_>, member: MemberId) -> bool {
    let pod = draft.observed.pod_of(member);
    let is_bound = pod.is_some_and(|pod| match &pod.trouble {
        None => pod.node.is_some(),
        Some(trouble) => trouble.is_of_volume(),
    });
    let is_member = change.leader.raft.membership.contains(member);
    draft.is_overdue() && is_bound && !is_member && draft.observed.report_of(member).is_none()
}
