//! Switches from the old store to the restored one. Neither serves meanwhile.

use crds::MemberId;
use crds::restore::RestorePhase;

use crate::actions::{PodEnd, VolumeAction};
use crate::jobs::draft::Draft;
use crate::jobs::recover::incarnation;
use crate::jobs::restore::in_place::orders::{is_spare, note_waits, ours};
use crate::jobs::steps::InPlaceStep;
use crate::jobs::waiting::Waiting;
use crate::world::VolumeState;

/// Takes the next step of the switch. Returns true while nothing else may be planned.
pub fn plan(draft: &mut Draft<'_>) -> bool {
    let Some((step, new, order)) = ours(draft) else {
        return false;
    };
    let phase = match step {
        InPlaceStep::StopMembers => {
            stop(draft, new);
            RestorePhase::Stopping
        }
        InPlaceStep::Retire => {
            retire(draft, new);
            RestorePhase::Starting
        }
        InPlaceStep::Fill | InPlaceStep::Start => return false,
    };
    if let Some(order) = order {
        note_waits(draft, order, phase);
    }
    true
}

/// Deletes every pod, and waits until those of the old members are gone.
fn stop(draft: &mut Draft<'_>, new: MemberId) {
    let volume = draft.observed.volume_of(new);
    if !volume.is_some_and(|volume| is_spare(draft, volume)) {
        // The restored volume is gone, so the old members return and the restore begins anew.
        draft.plan.progress.restored = None;
        return draft.finish();
    }
    // This pod has filled the volume. The pod that serves needs its name.
    draft.end_pod(new, PodEnd::Rewritten);
    if incarnation::are_gone(draft, new, new, PodEnd::GoesBack) {
        incarnation::raise(draft, &draft.identity.cluster_id, new);
        draft.step(InPlaceStep::Retire);
    }
}

/// Marks the restored volume as the store's, and retires all others.
fn retire(draft: &mut Draft<'_>, new: MemberId) {
    // Another operator may have created an old pod again, because it acted late.
    if !incarnation::are_gone(draft, new, new, PodEnd::GoesBack) {
        return;
    }
    match draft.observed.volume_of(new) {
        None => draft.wait(Waiting::VolumeLost(new)),
        Some(volume) if volume.state == VolumeState::Unformatted => {
            draft.act(VolumeAction::MarkFormatted(volume.seen()));
        }
        Some(_) => {
            if incarnation::retire_others(draft, new, Some(new)) {
                draft.step(InPlaceStep::Start);
            }
        }
    }
}
