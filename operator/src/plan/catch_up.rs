//! Reports the progress of the lagging members that the plan waits for. Catching up takes as long as the store is large,
//! so an operation is not overdue while its member gains.

use std::collections::BTreeSet;

use crds::MemberId;

use super::draft::Draft;
use super::waiting::Waiting;

pub fn plan(draft: &mut Draft<'_>) {
    let (mut awaited, mut down): (BTreeSet<MemberId>, BTreeSet<MemberId>) = Default::default();
    for wait in &draft.plan.waiting {
        match wait {
            Waiting::CatchUp(members) | Waiting::UpdateBlocked { by: members, .. } => {
                awaited.extend(members)
            }
            Waiting::Rejoin(member) => awaited.extend([member]),
            Waiting::VotersDown(members) => down.extend(members),
            _ => {}
        }
    }
    let behind = draft
        .plan
        .health
        .members()
        .filter_map(|(id, it)| Some((id, it.catch_up.clone()?)));
    for (member, progress) in Vec::from_iter(behind) {
        if awaited.contains(&member) && progress.is_gaining() {
            draft.extend_deadline();
        }
        if awaited.contains(&member) || down.contains(&member) {
            draft.wait(Waiting::Behind(member, progress));
        }
    }
}
