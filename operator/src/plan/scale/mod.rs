//! Scales the number of voters to `spec.members`, or else `spec.replicas`.

pub mod joining;

use crds::MemberId;
use crds::job::{Job, JoinStep, LeaveStep};

use super::budget;
use super::change::{Change, is_gone, set_voters};
use super::draft::Draft;
use crate::world::Leader;
use joining::Joining;

pub fn begin(draft: &mut Draft<'_>, leader: &Leader<'_>) {
    let Some(count) = leader.voters().len().checked_sub(draft.replicas()) else {
        return draft.begin(Job::ScaleOut(JoinStep::Reserve));
    };
    let old = victims(draft, leader, count);
    if Change::new(*leader, &[], &old).can_commit(draft) {
        draft.begin(Job::ScaleIn(LeaveStep::CloseBudget(old)));
    }
}

/// Picks the members to remove: unhealthy ones first, then those in the most crowded zone, then the youngest.
fn victims(draft: &Draft<'_>, leader: &Leader<'_>, count: usize) -> Vec<MemberId> {
    let mut remaining = leader.voters().clone();
    let zone = |member: &MemberId| {
        let pod = draft.observed.pod_of(*member)?;
        pod.zone.as_ref().or(pod.node.as_ref())
    };
    let mut chosen = Vec::new();
    while chosen.len() < count {
        let next = remaining.iter().copied().max_by_key(|member| {
            let is_down = !leader.is_alive(*member);
            let is_lost = draft.plan.health.member(*member).is_lost();
            let crowd = remaining.iter().filter(|one| zone(one) == zone(member));
            (is_down, is_lost, crowd.count(), *member)
        });
        let Some(next) = next else { break };
        remaining.remove(&next);
        chosen.push(next);
    }
    chosen.sort_unstable();
    chosen
}

/// Whether a scale-out has completed or has been fully rolled back.
pub fn is_out_over(
    draft: &mut Draft<'_>,
    leader: Leader<'_>,
    step: &JoinStep,
    yields: bool,
) -> bool {
    let joining = Joining::new(leader, step, &[]);
    joining.is_done() || (yields || is_out_cancelled(draft, &joining)) && joining.never_joined()
}

/// Whether the spec now asks for fewer members, or a new member has failed.
fn is_out_cancelled(draft: &mut Draft<'_>, joining: &Joining<'_>) -> bool {
    // The number of new members follows the spec until they are reserved.
    let Change { leader, new, .. } = joining.change;
    draft.replicas() < leader.voters().len() + new.len().max(1) || joining.has_failed(draft)
}

pub fn add(draft: &mut Draft<'_>, leader: Leader<'_>, step: &JoinStep, yields: bool) {
    let joining = Joining::new(leader, step, &[]);
    let is_cancelled = yields || is_out_cancelled(draft, &joining);
    let next = joining.advance(draft, is_cancelled);
    draft.step(Job::ScaleOut(next));
}

/// Whether a scale-in has completed, or can be cancelled before it has removed anyone. It is cancelled if
/// the desired size changed or a remaining voter was lost, which the next scale-in then removes first.
pub fn is_in_over(draft: &Draft<'_>, leader: Leader<'_>, step: &LeaveStep) -> bool {
    let (old, voters) = (step.members(), leader.voters());
    let change = Change::new(leader, &[], old);
    if change.is_done() {
        return old.iter().all(|old| is_gone(draft, *old));
    }
    let is_outdated = leader.shortage(&change.voters()).is_some();
    let is_untouched = old.iter().all(|victim| voters.contains(victim));
    is_untouched && (is_outdated || draft.replicas() + old.len() != voters.len())
}

/// `retirement` handles the PVCs and pods of removed members.
pub fn remove(draft: &mut Draft<'_>, leader: Leader<'_>, step: &LeaveStep) {
    let change = Change::new(leader, &[], step.members());
    let next = if change.is_done() {
        LeaveStep::Retire
    } else if !change.can_commit(draft) {
        return;
    } else if !budget::is_closed(draft) {
        LeaveStep::CloseBudget
    } else if set_voters(draft, &leader, change.voters()) {
        LeaveStep::Remove
    } else {
        LeaveStep::HandOver
    };
    draft.step(Job::ScaleIn(next(change.old.to_vec())));
}
