//! Cleans up after members whose removal is committed: labels the PVC retired, deletes the certificate and pod, and
//! finally deletes the PVC if the spec says so.
//!
//! Users can set the label too, so nothing is deleted unless the current leader's membership confirms the removal.

use crds::MemberId;
use crds::cluster::VolumePolicy;
use crds::job::Job;

use crate::actions::{DeleteReason, PodAction, VolumeAction};
use crate::plan::draft::Draft;
use crate::plan::roster::is_restoring_in_place;
use crate::world::{Lifecycle, Pod, StartMode, Volume, VolumeState};

pub fn plan(draft: &mut Draft<'_>) {
    let observed = draft.observed;
    let volumes = observed.volumes.values();
    for volume in volumes.filter(|volume| volume.lifecycle == Lifecycle::Present) {
        let has_left = has_left(draft, volume.member, &volume.cluster_id);
        match volume.state {
            VolumeState::Retired => clean_up(draft, volume, has_left),
            _ if !has_left => {}
            VolumeState::Unformatted if is_unused(draft, volume) => {
                clean_up(draft, volume, has_left)
            }
            _ => draft.act(VolumeAction::Retire(volume.seen(), None)),
        }
    }
    for pod in observed.present_pods() {
        // A terminating PVC waits for its pod.
        let volume = observed.volume_of(pod.member);
        let is_alone = volume.is_none_or(|volume| volume.lifecycle == Lifecycle::Deleting);
        if is_alone && has_left(draft, pod.member, &pod.cluster_id) {
            remove_pod(draft, pod);
        }
    }
}

/// Whether a member is in neither the membership nor an operation. This needs a current leader whose report is already
/// in status. Any operation that is about to add the member is then in status too, or else the action fails its
/// recheck. Other phases report the wait while this is unknown.
fn has_left(draft: &Draft<'_>, member: MemberId, cluster_id: &str) -> bool {
    let Some(leader) = draft.serving() else {
        return false;
    };
    let is_starting_up = matches!(draft.job(), Some(Job::Bootstrap(_) | Job::Adopt(_)));
    !draft.plan.must_record(draft.cluster)
        && !is_starting_up
        && !is_restoring_in_place(&draft.plan.progress, member)
        && !leader.raft.membership.is_joint()
        && cluster_id == draft.identity.cluster_id
        && !draft.roster().contains_key(&member)
}

/// Whether the volume was created for a member of this incarnation that never joined, and so holds no data.
fn is_unused(draft: &Draft<'_>, volume: &Volume) -> bool {
    let member = volume.member;
    member.incarnation() == draft.identity.incarnation
        && draft.recorded_volume(member) == Some(&volume.uid)
}

/// Deletes a retired member's certificate and pod, and its PVC if it was never used or the spec says so.
fn clean_up(draft: &mut Draft<'_>, volume: &Volume, has_left: bool) {
    let member = volume.member;
    match draft.observed.pod_of(member) {
        Some(pod) if pod.lifecycle == Lifecycle::Deleting && !has_left => {}
        // The node may be gone, leaving the pod terminating forever. If it comes back, it must not find a certificate.
        Some(pod) if pod.lifecycle == Lifecycle::Deleting => _ = draft.delete_certificate(member),
        Some(pod) if pod.start == StartMode::Inspect => {
            draft.act(PodAction::Delete(pod.seen(), DeleteReason::Inspected));
        }
        Some(pod) if has_left => remove_pod(draft, pod),
        None if has_left
            && !volume.is_kept
            && (volume.state == VolumeState::Unformatted
                || draft.cluster.spec.storage.when_scaled == VolumePolicy::Delete) =>
        {
            draft.act(VolumeAction::Delete(volume.seen()));
        }
        _ => {}
    }
}

/// Deletes a member's certificate and pod, without waiting for the pod to terminate.
fn remove_pod(draft: &mut Draft<'_>, pod: &Pod) {
    draft.delete_certificate(pod.member);
    draft.act(PodAction::Delete(pod.seen(), DeleteReason::Retired));
}
