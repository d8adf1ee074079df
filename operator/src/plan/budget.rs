//! Computes the PodDisruptionBudget (PDB) from the Raft membership, never from the spec. It is *open*, allowing one
//! eviction, while all voters are healthy and no operation runs. Otherwise it is *closed*.
//!
//! `maxUnavailable` would take the expected pod count from the spec. After scaling from 5 to 3 it would allow three
//! evictions while Raft still has five voters.
//!
//! A closed PDB reopens only when its own status counts no more healthy pods than there are voters. A removed member's
//! pod keeps the voter label until it is gone, because its deletion is what makes Kubernetes recompute the PDB.
//! Removing the label first would leave the old count in place and allow voters to be evicted.

use crds::MemberId;

use crate::actions::ObjectAction;
use crate::plan::draft::Draft;
use crate::plan::waiting::Waiting;
use crate::world::{Drift, Owner, PodPhase};

pub fn plan(draft: &mut Draft<'_>) {
    match (wanted(draft), &draft.observed.budget) {
        (None, None) => {}
        (None, Some(budget)) => draft.act(ObjectAction::DeleteBudget {
            uid: budget.object.uid.clone(),
        }),
        (Some(min_available), None) => draft.act(ObjectAction::CreateBudget { min_available }),
        (Some(_), Some(budget)) if budget.object.owner == Owner::Other => {
            draft.wait(Waiting::EarlierObjects(vec!["PodDisruptionBudget".into()]));
        }
        (Some(min_available), Some(budget))
            if budget.min_available != min_available
                || budget.object.drift != Drift::None
                || budget.object.owner != Owner::Ours =>
        {
            draft.act(ObjectAction::SetBudget {
                min_available,
                version: budget.object.version.clone(),
            });
        }
        (Some(_), Some(_)) => {}
    }
}

/// Returns the wanted `minAvailable`. None for a single voter, which has no quorum to protect.
fn wanted(draft: &mut Draft<'_>) -> Option<u32> {
    let (roster, voters) = (draft.roster(), draft.voters());
    if roster.len().max(draft.replicas()) <= 1 {
        return None;
    }
    let as_count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    let known = draft.observed.budget.as_ref();
    let counted = draft.observed.voter_pod_count();
    let closed = as_count(counted.max(roster.len()).max(draft.replicas()))
        .max(known.map_or(0, |known| known.min_available));
    if draft.operation().is_some() || !draft.identity.initialized {
        return Some(closed);
    }
    if draft.leader.is_none_or(|it| it.raft.membership.is_joint()) {
        return Some(closed);
    }
    let mut down: Vec<MemberId> = voters.iter().copied().collect();
    down.retain(|voter| {
        !draft.plan.health.member(*voter).is_healthy() || !is_running(draft, *voter)
    });
    if !down.is_empty() {
        draft.wait(Waiting::VotersDown(down));
        return Some(closed);
    }
    let open = as_count(voters.len().saturating_sub(1));
    let Some(known) = known.filter(|_| open > 0) else {
        return Some(closed);
    };
    if known.min_available <= open || known.has_settled(voters.len()) {
        return Some(open);
    }
    draft.wait(Waiting::Budget);
    Some(closed)
}

/// A terminating pod is treated as down even before Raft notices. A fenced member is never Ready but still votes, so it
/// is treated as up; the PDB itself allows no other eviction while it sees that unready pod.
fn is_running(draft: &Draft<'_>, member: MemberId) -> bool {
    draft.observed.present_pod(member).is_some_and(|pod| {
        pod.phase == PodPhase::Running
            && (pod.ready || draft.observed.was_fenced(member))
            && pod.is_voter
    })
}

/// Whether no eviction can be admitted and none is in progress. If not, records a wait.
pub fn is_closed(draft: &mut Draft<'_>) -> bool {
    let counted = draft.observed.voter_pod_count();
    let budget = draft.observed.budget.as_ref();
    let is_closed = budget.is_some_and(|budget| budget.is_closed(counted));
    if !is_closed {
        draft.wait(match budget {
            Some(budget) if budget.disrupted > 0 => Waiting::Evictions,
            _ => Waiting::Budget,
        });
    }
    is_closed
}
