//! The cutover from the old store to the restored one. The cluster is unavailable meanwhile.

use crds::job::{InPlaceStep, Job, Ordered};
use crds::restore::RestorePhase;

use crate::actions::{PodEnd, VolumeAction};
use crate::plan::draft::Draft;
use crate::plan::recover::incarnation;
use crate::plan::restore::in_place::progress::{note_waits, ours, spare};
use crate::plan::waiting::Waiting;
use crate::world::VolumeState;

/// Advances the cutover. Returns true while nothing else may be planned.
pub fn plan(draft: &mut Draft<'_>) -> bool {
    let (phase, order) = match ours(draft) {
        Some((InPlaceStep::StopMembers(job), order)) => {
            stop(draft, job);
            (RestorePhase::Stopping, order)
        }
        Some((InPlaceStep::Retire(job), order)) => {
            retire(draft, job);
            (RestorePhase::Starting, order)
        }
        Some((InPlaceStep::Fill(_) | InPlaceStep::Start(_), _)) | None => return false,
    };
    if let Some(order) = order {
        note_waits(draft, order, phase);
    }
    true
}

/// Deletes every pod, and waits until those of the old members are gone.
fn stop(draft: &mut Draft<'_>, job @ Ordered { new, .. }: Ordered) {
    if spare(draft, new).is_none() {
        // The restored volume is gone, so the old members come back and the restore starts over.
        draft.plan.progress.restored = None;
        return draft.finish();
    }
    // The restore pod must make way for the serving pod, which has the same name.
    draft.end_pod(new, PodEnd::Rewritten);
    if incarnation::are_gone(draft, new, new, PodEnd::InPlaceRestore) {
        incarnation::raise(draft, &draft.identity.cluster_id, new);
        draft.step(Job::RestoreInPlace(InPlaceStep::Retire(job)));
    }
}

/// Marks the restored volume as the store's, and retires all others.
fn retire(draft: &mut Draft<'_>, job @ Ordered { new, .. }: Ordered) {
    // A stale operator may have recreated an old pod.
    if !incarnation::are_gone(draft, new, new, PodEnd::InPlaceRestore) {
        return;
    }
    match draft.observed.volume_of(new) {
        None => draft.wait(Waiting::VolumeLost(new)),
        Some(volume) if volume.state == VolumeState::Unformatted => {
            draft.act(VolumeAction::MarkFormatted(volume.seen()));
        }
        Some(_) => {
            if incarnation::retire_others(draft, new, None, Some(new)) {
                draft.step(Job::RestoreInPlace(InPlaceStep::Start(job)));
            }
        }
    }
}
