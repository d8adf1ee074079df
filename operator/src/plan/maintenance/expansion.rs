//! Expands PVCs online to the size in the spec. Not every storage class supports this, so a rejected request is retried
//! only occasionally.

use crds::job::{Job, RestoreStep};
use crds::quantity;
use jiff::SignedDuration;

use crate::actions::VolumeAction;
use crate::plan::draft::Draft;
use crate::plan::waiting::{Remedy, Waiting};
use crate::world::Volume;

const RETRY_AFTER: SignedDuration = SignedDuration::from_mins(10);

pub fn plan(draft: &mut Draft<'_>) {
    let Some(bytes) = quantity::units(&draft.cluster.spec.storage.size) else {
        return;
    };
    let membership = draft.plan.progress.membership.as_ref();
    let voters = membership.map_or(0, |known| known.voters.len());
    let remedy = match (draft.job(), voters) {
        (Some(Job::Restore(RestoreStep::Fill(_))), _) => Remedy::RestoreAgain,
        (_, 3..) => Remedy::Successors,
        _ => Remedy::ScaleOut,
    };
    for member in draft.roster().into_keys() {
        let Some(volume) = draft.own_volume(member).filter(|it| it.is_in_use()) else {
            continue;
        };
        if draft.needs_another_class(member) {
            // Its replacement gets a volume of the new size.
            continue;
        }
        match (volume.requested_bytes < bytes, volume.capacity_bytes) {
            (true, Some(_)) => expand(draft, volume, bytes, remedy),
            // A PVC can only expand once it is bound, which triggers a reconcile.
            (true, None) => draft.wait_for(member, Waiting::VolumesExpanding),
            (false, Some(has)) if has < volume.requested_bytes => {
                draft.wait_for(member, Waiting::VolumesExpanding)
            }
            (false, _) => {}
        }
    }
}

fn expand(draft: &mut Draft<'_>, volume: &Volume, bytes: u64, remedy: Remedy) {
    let rejected = draft
        .observed
        .responses
        .rejected_expansion
        .get(&volume.member);
    if let Some(rejected) = rejected.filter(|rejected| rejected.subject == bytes)
        && !draft.is_due_at(rejected.at + RETRY_AFTER)
    {
        return draft.wait_for(volume.member, |members| Waiting::ExpansionRejected {
            members,
            message: rejected.message.clone(),
            remedy,
        });
    }
    let size = draft.cluster.spec.storage.size.0.clone();
    draft.act(VolumeAction::Expand(volume.seen(), size));
    // No watch reports a rejection, so requeue immediately to check for one.
    draft.wake_at(draft.now);
}
