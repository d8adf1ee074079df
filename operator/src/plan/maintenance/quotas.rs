//! Sends `spec.quotas` to the store whenever it changes, and again to each new incarnation, because a restored store has
//! the quotas of its source.

use taskstore_proto::level::Level;

use crate::actions::MemberAction;
use crate::plan::draft::Draft;
use crate::plan::reports::QuotaState;
use crate::world::{Leader, digest};

pub fn plan(draft: &mut Draft<'_>) {
    // A sealed store is frozen.
    if let Some(leader) = draft
        .serving()
        .filter(|_| draft.recorded.successor.is_none())
    {
        draft.plan.quota_state = apply(draft, &leader);
    }
}

fn apply(draft: &mut Draft<'_>, leader: &Leader<'_>) -> Option<QuotaState> {
    let (observed, wanted) = (draft.observed, &draft.cluster.spec.quotas);
    let (is_empty, level) = (wanted.is_empty(), leader.raft.feature_level);
    // Quotas need budgets, which a store gets a moment after the feature level.
    let Some(capacity) = observed.capacity(leader.id) else {
        return (level < Level::FIRST_SERVED).then_some(match is_empty {
            true => QuotaState::Unset,
            false => QuotaState::Pending(level),
        });
    };
    if is_empty && !capacity.has_quotas {
        return Some(QuotaState::Unset);
    }
    let applied = observed
        .responses
        .applied_quotas
        .as_ref()
        .filter(|applied| {
            applied.incarnation == draft.identity.incarnation && applied.quotas == digest(wanted)
        });
    let Some(applied) = applied else {
        let leader = leader.id;
        draft.act(MemberAction::SetQuotas { leader, is_empty });
        // No watch reports the response.
        draft.wake_at(draft.now);
        return None;
    };
    Some(match &applied.rejected {
        Some(message) => QuotaState::Rejected(message.clone()),
        None if is_empty => QuotaState::Unset,
        None => QuotaState::Applied,
    })
}
