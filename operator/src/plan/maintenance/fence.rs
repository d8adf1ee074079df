//! Fences the members in `spec.fenced`. A fenced member serves no clients and never becomes leader, but remains a
//! voter. The member persists its fence and reports it.
//!
//! A fence is set only while another voter can lead. It is lifted even without a leader, because it may be what
//! prevents an election.

use crds::MemberId;

use crate::actions::MemberAction;
use crate::plan::draft::Draft;
use crate::plan::waiting::Waiting;
use crate::world::Phase;

pub fn plan(draft: &mut Draft<'_>) {
    if !draft.identity.initialized {
        return;
    }
    for member in draft.roster().into_keys() {
        let report = draft.observed.report_of(member);
        let runs = report.filter(|known| matches!(known.phase, Phase::Recovering | Phase::Serving));
        let fenced = draft.cluster.spec.fenced.contains(&member);
        if runs.is_none_or(|report| report.is_fenced == fenced) {
            continue;
        }
        if fenced && !another_can_lead(draft, member) {
            draft.wait(Waiting::Successor(member));
        } else {
            draft.act(MemberAction::SetFenced { member, fenced });
        }
    }
}

fn another_can_lead(draft: &Draft<'_>, member: MemberId) -> bool {
    draft.leader.is_some_and(|leader| {
        leader.voters().iter().any(|voter| {
            *voter != member
                && leader.is_caught_up(*voter)
                && !draft.cluster.spec.fenced.contains(voter)
                && !draft.observed.was_fenced(*voter)
        })
    })
}
