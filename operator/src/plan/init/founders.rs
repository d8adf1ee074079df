//! Replaces founders (the initial voters) whose volume is unusable, as long as the store is not initialized. The PVC
//! may no longer match the spec, may have been deleted, or may be bound to a volume with other data.
//!
//! A member ID never gets a second volume, so the founder gets a new ID. A volume that may hold data is retired, never
//! deleted.

use crds::MemberId;
use crds::job::{BootstrapStep, Job};

use crate::actions::{DeleteReason, PodAction, VolumeAction};
use crate::plan::draft::Draft;
use crate::resources::pvc;
use crate::world::{Lifecycle, Phase, Report, Volume, VolumeState};

/// Stop retiring volumes after this many. If every new volume seems to hold other data, the cause is elsewhere.
const SKIPPED_VOLUMES_MAX: usize = 7;

pub fn plan(draft: &mut Draft<'_>) {
    let identity = draft.identity;
    if !draft.is_formatting() {
        return;
    }
    clean_up(draft);
    let mut founders = identity.founders.clone();
    founders.retain(|founder| !needs_new_volume(draft, *founder));
    let numbers = (draft.next_number()..).take(identity.founders.len() - founders.len());
    founders.extend(numbers.map(|number| MemberId::new(identity.incarnation, number)));
    if founders != identity.founders {
        draft.step(Job::Bootstrap(BootstrapStep::Format(founders.clone())));
        draft.set_identity(&identity.cluster_id, founders, false);
    }
}

fn needs_new_volume(draft: &Draft<'_>, founder: MemberId) -> bool {
    let had_one = draft.recorded_volume(founder).is_some();
    let Some(volume) = draft.observed.volume_of(founder) else {
        return had_one;
    };
    if volume.state == VolumeState::Retired {
        // The user may remove the label again.
        return false;
    }
    if volume.lifecycle == Lifecycle::Deleting || !draft.is_original(volume) {
        return true;
    }
    let phase = draft.observed.phase_of(founder);
    let is_rejected = phase == Some(Phase::Damaged);
    let aside = draft.observed.skipped_volumes(draft.identity);
    if is_rejected
        && volume.state == VolumeState::Unformatted
        && aside.count() < SKIPPED_VOLUMES_MAX
    {
        return true;
    }
    // If the PVC is bound, let the member inspect it first.
    let is_read = volume.capacity_bytes.is_none() || phase.is_some() || draft.is_overdue();
    is_read && !matches_spec(draft, volume)
}

pub fn matches_spec(draft: &Draft<'_>, volume: &Volume) -> bool {
    let wanted = pvc::settings(draft.cluster);
    volume
        .settings
        .as_ref()
        .is_none_or(|asked| *asked == wanted)
        && volume.requested_bytes <= draft.desired.storage.current
}

fn clean_up(draft: &mut Draft<'_>) {
    let (observed, identity) = (draft.observed, draft.identity);
    let is_left = |member: MemberId, cluster_id: &String| {
        *cluster_id == identity.cluster_id && !identity.founders.contains(&member)
    };
    let volumes = observed.volumes.values().filter(|it| it.is_in_use());
    for volume in volumes.filter(|it| is_left(it.member, &it.cluster_id)) {
        let report = observed.report_of(volume.member);
        let is_empty = volume.capacity_bytes.is_none() || report.is_some_and(Report::is_empty);
        draft.act(match is_empty {
            true => VolumeAction::DeleteUnused(volume.seen()),
            false => VolumeAction::Retire(volume.seen(), identity.founders.first().copied()),
        });
    }
    for pod in observed.present_pods() {
        let volume = observed.volume_of(pod.member);
        if is_left(pod.member, &pod.cluster_id) && !volume.is_some_and(Volume::is_in_use) {
            draft.delete_certificate(pod.member);
            draft.act(PodAction::Delete(pod.seen(), DeleteReason::Cancelled));
        }
    }
}
