//! Enlarges volumes to the size in the spec, while their members run. Not every storage class supports that. A
//! refused request is repeated only after a while, in case somebody has fixed the cause.

use crds::quantity;
use jiff::SignedDuration;

use crate::actions::VolumeAction;
use crate::jobs::draft::Draft;
use crate::jobs::steps::RestoreStep;
use crate::jobs::waiting::{Waiting, WayOut};
use crate::world::Volume;

const ASK_AGAIN: SignedDuration = SignedDuration::from_mins(10);

pub fn plan(draft: &mut Draft<'_>) {
    let observed = draft.observed;
    let Some(bytes) = quantity::units(&draft.cluster.spec.storage.size) else {
        return;
    };
    let membership = draft.plan.progress.membership.as_ref();
    let voters = membership.map_or(0, |known| known.voters.len());
    let way_out = match voters {
        _ if draft.is_step(RestoreStep::Fill) => WayOut::Order,
        3.. => WayOut::Successors,
        _ => WayOut::ScaleOut,
    };
    let seats = draft.seats();
    for member in seats.into_keys() {
        let volume = observed.volume_of(member);
        let volume = volume.filter(|volume| volume.is_in_use() && draft.is_the_one(volume));
        let Some(volume) = volume else { continue };
        let capacity = volume.capacity_bytes;
        if volume.requested_bytes >= bytes {
            if capacity.is_some_and(|capacity| capacity < volume.requested_bytes) {
                draft.wait(Waiting::VolumesGrowing(vec![member]));
            }
        } else if capacity.is_none() {
            // Only a bound claim can grow. An event reports that it is bound.
            draft.wait(Waiting::VolumesGrowing(vec![member]));
        } else {
            grow(draft, volume, bytes, way_out);
        }
    }
}

fn grow(draft: &mut Draft<'_>, volume: &Volume, bytes: u64, way_out: WayOut) {
    let refused = draft.observed.refused_growth.get(&volume.member);
    if let Some(refused) = refused.filter(|refused| refused.about == bytes)
        && !draft.has_come(refused.at + ASK_AGAIN)
    {
        return draft.wait(Waiting::GrowthRefused {
            members: vec![volume.member],
            words: refused.words.clone(),
            way_out,
        });
    }
    let size = draft.cluster.spec.storage.size.0.clone();
    draft.act(VolumeAction::Grow(volume.seen(), size));
    // No event reports a refusal, so the next pass checks for one at once.
    draft.wake_at(draft.now);
}
