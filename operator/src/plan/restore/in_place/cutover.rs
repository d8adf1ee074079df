//! The cutover from the old store to the restored one. The cluster is unavailable meanwhile.

use crds::job::{InPlaceStep, InPlaceTarget, Job};
use crds::restore::RestorePhase;

use super::progress::{current, report_waits, staged_volume};
use crate::actions::{DeleteReason, VolumeAction};
use crate::plan::draft::Draft;
use crate::plan::recover::incarnation;
use crate::plan::waiting::Waiting;
use crate::world::VolumeState;

/// Advances the cutover. Returns true while nothing else may be planned.
pub fn plan(draft: &mut Draft<'_>) -> bool {
    let (phase, restore) = match current(draft) {
        Some((InPlaceStep::StopMembers(job), restore)) => {
            stop(draft, job);
            (RestorePhase::Stopping, restore)
        }
        Some((InPlaceStep::Retire(job), restore)) => {
            retire(draft, job);
            (RestorePhase::Starting, restore)
        }
        Some((InPlaceStep::Fill(_) | InPlaceStep::Start(_), _)) | None => return false,
    };
    if let Some(restore) = restore {
        report_waits(draft, restore, phase);
    }
    true
}

fn stop(draft: &mut Draft<'_>, job @ InPlaceTarget { new, .. }: InPlaceTarget) {
    if staged_volume(draft, new).is_none() {
        // The restored volume is gone, so the old members come back and the restore starts over.
        draft.plan.progress.restored = None;
        return draft.finish();
    }
    // The restore pod must make way for the serving pod, which has the same name.
    draft.delete_pod(new, DeleteReason::Rewritten);
    if incarnation::stop_old_pods(draft, new, new, DeleteReason::InPlaceRestore) {
        incarnation::record_incarnation(draft, &draft.identity.cluster_id, new);
        draft.step(Job::RestoreInPlace(InPlaceStep::Retire(job)));
    }
}

/// Marks the restored volume as formatted, and retires all others.
fn retire(draft: &mut Draft<'_>, job @ InPlaceTarget { new, .. }: InPlaceTarget) {
    // A stale operator may have recreated an old pod.
    if !incarnation::stop_old_pods(draft, new, new, DeleteReason::InPlaceRestore) {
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
