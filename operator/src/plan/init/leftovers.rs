//! Sets aside the volumes and pods of an earlier cluster that no store can start from.

use crds::MemberId;

use crate::actions::{DeleteReason, PodAction, VolumeAction};
use crate::plan::draft::Draft;
use crate::plan::maintenance::healing;
use crate::plan::roster::MemberRole;
use crate::world::{Owner, Phase, PodPhase, StartMode, VolumeState, uid};

/// Deletes a PVC only if it was never formatted and holds nothing. A volume that should hold data may just not be
/// mounted, so it is retired.
pub fn discard(draft: &mut Draft<'_>, members: &[MemberId]) {
    let observed = draft.observed;
    for volume in members.iter().filter_map(|it| observed.volume_of(*it)) {
        let report = observed
            .report_of(volume.member)
            .filter(|it| it.phase != Phase::Starting);
        let is_empty = match volume.capacity_bytes {
            None => Some(true),
            Some(_) => report.map(|it| it.is_empty()),
        };
        match (volume.state, is_empty) {
            (VolumeState::Unformatted, Some(true)) => {
                draft.act(VolumeAction::DeleteUnused(volume.seen()))
            }
            (VolumeState::Unformatted, None) => healing::start(
                draft,
                volume.member,
                StartMode::Inspect,
                MemberRole::Joining,
            ),
            _ => draft.act(VolumeAction::Retire(volume.seen(), None)),
        }
    }
}

/// Deletes the pods whose PVC was set aside or is missing. Those that may be serving on their own volume stay.
pub fn delete_pods(draft: &mut Draft<'_>) {
    let observed = draft.observed;
    for pod in observed
        .present_pods()
        .filter(|it| it.owner != Owner::Other)
    {
        let is_stray = match observed.volume_of(pod.member) {
            Some(volume) => {
                !volume.is_in_use()
                    && (pod.start != StartMode::Serve || volume.uid != pod.volume_uid)
            }
            None => pod.phase == PodPhase::Pending && pod.cluster_id != uid(draft.cluster),
        };
        if is_stray {
            draft.act(PodAction::Delete(pod.seen(), DeleteReason::Cancelled));
        }
    }
}
