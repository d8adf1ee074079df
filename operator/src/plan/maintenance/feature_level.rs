//! Raises the store's feature level once every member supports a higher one. This is irreversible and locks out older
//! images, so it waits while an image change is pending: that could be a rollback.

use crate::actions::MemberAction;
use crate::plan::draft::Draft;
use crate::plan::pod_diff::outdated;

pub fn plan(draft: &mut Draft<'_>) {
    let Some(leader) = draft.serving().filter(|_| draft.operation().is_none()) else {
        return;
    };
    let level = leader.raft.feature_level_max;
    if level > leader.raft.feature_level && outdated(draft.cluster, draft.observed).is_empty() {
        draft.act(MemberAction::RaiseFeatureLevel {
            leader: leader.id,
            level,
        });
    }
}
