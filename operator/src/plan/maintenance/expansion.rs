//! Expands PVCs online to the size in the spec. Not every storage class supports this, so a rejected request is retried
//! only occasionally.

use crds::job::{Job, RestoreStep};
use crds::quantity;
use jiff::SignedDuration;

use crate::actions::VolumeAction;
use crate::plan::draft::Draft;
use crate::plan::waiting::{Waiting, WayOut};
use crate::world::Volume;

const ASK_AGAIN: SignedDuration = SignedDuration::from_mins(10);

pub fn plan(draft: &mut Draft<'_>) {
    let Some(bytes) = quantity::units(&draft.cluster.spec.storage.size) else {
        return;
    };
    let membership = draft.plan.progress.membership.as_ref();
    let voters = membership.map_or(0, |known| known.voters.len());
    let way_out = match (draft.job(), voters) {
        (Some(Job::Restore(RestoreStep::Fill(_))), _) => WayOut::Order,
        (_, 3..) => WayOut::Successors,
        _ => WayOut::ScaleOut,
    };
    for member in draft.seats().into_keys() {
        let Some(volume) = draft.own_volume(member).filter(|it| it.is_in_use()) else {
            continue;
        };
        match (volume.requested_bytes < bytes, volume.capacity_bytes) {
            (true, Some(_)) => grow(draft, volume, bytes, way_out),
            // A PVC can only expand once it is bound, which triggers a reconcile.
            (true, None) => draft.wait_for(member, Waiting::VolumesGrowing),
            (false, Some(has)) if has < volume.requested_bytes => {
                draft.wait_for(member, Waiting::VolumesGrowing)
            }
            (false, _) => {}
        }
    }
}

fn grow(draft: &mut Draft<'_>, volume: &Volume, bytes: u64, way_out: WayOut) {
    let refused = draft.observed.answers.refused_growth.get(&volume.member);
    if let Some(refused) = refused.filter(|refused| refused.about == bytes)
        && !draft.has_come(refused.at + ASK_AGAIN)
    {
        return draft.wait_for(volume.member, |members| Waiting::GrowthRefused {
            members,
            words: refused.words.clone(),
            way_out,
        });
    }
    let size = draft.cluster.spec.storage.size.0.clone();
    draft.act(VolumeAction::Grow(volume.seen(), size));
    // No watch reports a rejection, so requeue immediately to check for one.
    draft.wake_at(draft.now);
}
