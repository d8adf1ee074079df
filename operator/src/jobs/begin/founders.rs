//! Gives founders other volumes, as long as the store has not begun: nothing was written to any volume yet but a
//! stamp. A claim may ask for what the spec no longer asks for, somebody may have deleted it, or it may have got a
//! volume that holds something else.
//!
//! An id never gets a second volume, so a new member takes the place of the founder. A volume that may hold anything
//! is set aside and never deleted.

use crds::job::{BootstrapStep, Job};
use crds::{MemberId, quantity};

use crate::actions::{PodAction, PodEnd, VolumeAction};
use crate::jobs::draft::Draft;
use crate::resources::volume_claim;
use crate::world::{Life, Phase, Report, Volume, VolumeState};

/// Most volumes that are set aside for one store. If each new one seems to hold something else, the cause is another.
const SET_ASIDE_MAX: usize = 7;

pub fn plan(draft: &mut Draft<'_>) {
    let identity = draft.identity;
    if !draft.is_formatting() {
        return;
    }
    leave(draft);
    let mut founders = identity.founders.clone();
    founders.retain(|founder| !is_unfit(draft, *founder));
    let numbers = (draft.next_number()..).take(identity.founders.len() - founders.len());
    founders.extend(numbers.map(|number| MemberId::new(identity.incarnation, number)));
    if founders != identity.founders {
        draft.step(Job::Bootstrap(BootstrapStep::Format(founders.clone())));
        draft.note_identity(&identity.cluster_id, founders, false);
    }
}

/// Whether a founder can only begin with another volume.
fn is_unfit(draft: &Draft<'_>, founder: MemberId) -> bool {
    let had_one = draft.recorded_volume(founder).is_some();
    let Some(volume) = draft.observed.volume_of(founder) else {
        return had_one;
    };
    if volume.state == VolumeState::Retired {
        // A user may take the label off again.
        return false;
    }
    if volume.life == Life::Deleting || !draft.is_the_one(volume) {
        return true;
    }
    let phase = draft.observed.phase_of(founder);
    let is_refused = phase == Some(Phase::Damaged);
    let aside = draft.observed.set_aside(draft.identity);
    if is_refused && volume.state == VolumeState::Unformatted && aside.count() < SET_ASIDE_MAX {
        return true;
    }
    // The member on a volume that exists looks first at what it holds.
    let is_read = volume.capacity_bytes.is_none() || phase.is_some() || draft.is_overdue();
    is_read && !is_as_asked(draft, volume)
}

fn is_as_asked(draft: &Draft<'_>, volume: &Volume) -> bool {
    let size = quantity::units(&draft.cluster.spec.storage.size);
    let wanted = volume_claim::asked(draft.cluster);
    volume.asked.as_ref().is_none_or(|asked| *asked == wanted)
        && size.is_none_or(|size| volume.requested_bytes <= size)
}

/// Clears up after members that are founders no more.
fn leave(draft: &mut Draft<'_>) {
    let (observed, identity) = (draft.observed, draft.identity);
    let is_left = |member: MemberId, cluster_id: &String| {
        *cluster_id == identity.cluster_id && !identity.founders.contains(&member)
    };
    let volumes = observed.volumes.values().filter(|it| it.is_in_use());
    for volume in volumes.filter(|it| is_left(it.member, &it.cluster_id)) {
        let report = observed.report_of(volume.member);
        let is_empty = volume.capacity_bytes.is_none() || report.is_some_and(Report::is_empty);
        draft.act(match is_empty {
            true => VolumeAction::GiveUp(volume.seen()),
            false => VolumeAction::Retire(volume.seen(), identity.founders.first().copied()),
        });
    }
    for pod in observed.present_pods() {
        let volume = observed.volume_of(pod.member);
        if is_left(pod.member, &pod.cluster_id) && !volume.is_some_and(Volume::is_in_use) {
            draft.withdraw_certificate(pod.member);
            draft.act(PodAction::Delete(pod.seen(), PodEnd::Cancelled));
        }
    }
}
