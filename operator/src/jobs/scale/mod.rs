//! Adds and removes members until there are as many as the spec asks for.

pub mod joining;

use crds::MemberId;
use crds::status::OperationKind;

use super::change::{Change, without};
use super::draft::Draft;
use super::steps::ChangeStep;
use super::waiting::Waiting;
use crate::world::Leader;

pub fn begin(draft: &mut Draft<'_>, leader: &Leader<'_>) {
    let voters = &leader.raft.membership.voters;
    let (wanted, have) = (draft.replicas(), voters.len());
    if wanted > have {
        draft.begin(OperationKind::ScaleOut, ChangeStep::Reserve, Vec::new());
        return;
    }
    let victims = victims(draft, leader, have - wanted);
    if let Some((alive, needed)) = leader.shortage(&without(voters, &victims)) {
        return draft.wait(Waiting::QuorumForRemoval { alive, needed });
    }
    draft.begin(OperationKind::ScaleIn, ChangeStep::CloseBudget, victims);
}

/// Returns the members that leave in a scale-in: the unhealthy first, then from the most crowded zone, then the
/// youngest.
fn victims(draft: &Draft<'_>, leader: &Leader<'_>, count: usize) -> Vec<MemberId> {
    let mut remaining = leader.raft.membership.voters.clone();
    let zone = |member: &MemberId| {
        let pod = draft.observed.pod_of(*member)?;
        pod.zone.as_ref().or(pod.node.as_ref())
    };
    let mut chosen = Vec::new();
    while chosen.len() < count {
        let next = remaining.iter().copied().max_by_key(|member| {
            let is_down = !leader.is_alive(*member);
            let is_lost = draft.loss(leader, *member).is_some();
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

/// Whether the spec asks for fewer members than a scale-out leads to, or a new member has failed.
pub fn is_out_unwanted(draft: &mut Draft<'_>, change: &Change<'_>) -> bool {
    // Until the members are reserved, the spec may change their number.
    let wanted = change.leader.raft.membership.voters.len() + change.new.len().max(1);
    draft.replicas() < wanted || joining::has_failed(draft, change)
}

/// Whether a scale-in that has removed nobody leads to another size than the spec asks for. It is also unwanted if a
/// voter that was to remain has been lost since: a new scale-in removes the lost voter first.
pub fn is_in_unwanted(draft: &Draft<'_>, change: &Change<'_>) -> bool {
    let voters = &change.leader.raft.membership.voters;
    let is_outdated = change.leader.shortage(&change.voters()).is_some();
    let is_untouched = change.old.iter().all(|victim| voters.contains(victim));
    is_untouched && (is_outdated || draft.replicas() + change.old.len() != voters.len())
}
