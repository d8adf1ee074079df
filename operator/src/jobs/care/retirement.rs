//! Removes members that left the configuration, once their removal is committed. The volume is labelled
//! retired first. Then the certificate and the pod are deleted, and last the volume, if the spec says so.
//!
//! The label alone is not enough, because users set it as well. The member's certificate, pod and volume are
//! deleted only if the configuration of a current leader says that the member has left.

use crds::MemberId;
use crds::cluster::VolumePolicy;
use crds::job::Job;

use crate::actions::{PodAction, PodEnd, VolumeAction};
use crate::jobs::draft::Draft;
use crate::jobs::roster::is_beside;
use crate::world::{Life, Pod, Start, Volume, VolumeState};

pub fn plan(draft: &mut Draft<'_>) {
    let observed = draft.observed;
    let volumes = observed.volumes.values();
    for volume in volumes.filter(|volume| volume.life == Life::Present) {
        let has_left = has_left(draft, volume.member, &volume.cluster_id);
        match volume.state {
            VolumeState::Retired => bury(draft, volume, has_left),
            _ if !has_left => {}
            VolumeState::Unformatted if is_unused(draft, volume) => bury(draft, volume, has_left),
            _ => draft.act(VolumeAction::Retire(volume.seen(), None)),
        }
    }
    for pod in observed.present_pods() {
        let is_alone = observed.volume_of(pod.member).is_none();
        if is_alone && has_left(draft, pod.member, &pod.cluster_id) {
            unplace(draft, pod);
        }
    }
}

/// Whether a member is in no configuration and in no operation. Only a current leader can tell, and only if
/// status already records what it reports. Then an operation that is about to add the member is recorded as
/// well, and the action is refused if the cluster object has changed since. While this cannot be told, other
/// phases report the wait: for a leader, for a joint change or for the operation.
fn has_left(draft: &Draft<'_>, member: MemberId, cluster_id: &str) -> bool {
    let Some(leader) = draft.serving() else {
        return false;
    };
    let is_taking_up = matches!(draft.job(), Some(Job::Bootstrap(_) | Job::Adopt(_)));
    !draft.plan.must_record(draft.cluster)
        && !is_taking_up
        && !is_beside(&draft.plan.progress, member)
        && !leader.raft.membership.is_joint()
        && cluster_id == draft.identity.cluster_id
        && !draft.seats().contains_key(&member)
}

/// Whether the volume was made for a member of this incarnation that never joined, so that it holds no data to
/// keep.
fn is_unused(draft: &Draft<'_>, volume: &Volume) -> bool {
    let member = volume.member;
    member.incarnation() == draft.identity.incarnation
        && draft.recorded_volume(member) == Some(&volume.uid)
}

/// Removes what is left of a retired member: its certificate, its pod, and its volume if the spec says so or
/// it was never used.
fn bury(draft: &mut Draft<'_>, volume: &Volume, has_left: bool) {
    let member = volume.member;
    match draft.observed.pod_of(member) {
        Some(pod) if pod.life == Life::Deleting && !has_left => {}
        // The node may be gone, so that nobody confirms the end of the pod. If the pod returns, it must not
        // find a certificate.
        Some(pod) if pod.life == Life::Deleting => _ = draft.withdraw_certificate(member),
        Some(pod) if pod.start == Start::Inspect => {
            draft.act(PodAction::Delete(pod.seen(), PodEnd::Inspected));
        }
        Some(pod) if has_left => unplace(draft, pod),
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

/// Deletes a member's certificate and pod. Nothing waits until the kubelet confirms that the pod has ended.
fn unplace(draft: &mut Draft<'_>, pod: &Pod) {
    draft.withdraw_certificate(pod.member);
    draft.act(PodAction::Delete(pod.seen(), PodEnd::Retired));
}
