//! Raises the feature level of the store once every member supports a higher one. The level never falls, and
//! an image that does not support it can no longer start. So the level does not rise while a member is about
//! to get another image, which may be an older one.

use crate::actions::MemberAction;
use crate::jobs::draft::Draft;
use crate::jobs::wanted::outdated;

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
