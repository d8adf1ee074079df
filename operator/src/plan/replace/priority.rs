//! Decides when the replacement of a healthy voter gives way to a more urgent change.

use crds::MemberId;

use crate::plan::draft::Draft;
use crate::world::Leader;

/// Whether scaling or another voter's replacement takes priority.
pub fn is_preempted(draft: &mut Draft<'_>, leader: &Leader<'_>, victim: MemberId) -> bool {
    let voters = leader.voters();
    let mut others = voters.iter().filter(|voter| **voter != victim);
    draft.replicas() != voters.len()
        || others.any(|other| draft.is_due_for_replacement(leader, *other))
}
