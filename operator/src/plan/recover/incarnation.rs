//! Steps that end one incarnation of a store and start the next.

use std::collections::BTreeSet;

use crds::MemberId;
use crds::status::Membership;

use crate::actions::{DeleteReason, PodAction, VolumeAction};
use crate::plan::draft::Draft;
use crate::plan::waiting::Waiting;
use crate::world::{CONFIRMATION_TIME, Lifecycle, Pod, PodPhase, Volume};

/// Deletes the pods of earlier incarnations. Returns true once all are gone or listed in
/// `spec.recovery.acceptUnconfirmed`.
pub fn stop_old_pods(
    draft: &mut Draft<'_>,
    new: MemberId,
    source: MemberId,
    why: DeleteReason,
) -> bool {
    let accepted = &draft.cluster.spec.recovery.accept_unconfirmed;
    let pods = draft.observed.pods.values();
    let earlier = pods.filter(|pod| pod.member.incarnation() < new.incarnation());
    let (present, mut terminating): (Vec<&Pod>, _) =
        earlier.partition(|pod| pod.lifecycle == Lifecycle::Present);
    terminating.retain(|pod| pod.member == source || !accepted.contains(&pod.member));
    let is_done = present.is_empty() && terminating.is_empty();
    let mut members = Vec::new();
    for pod in terminating {
        match pod
            .grace_ends
            .is_none_or(|at| draft.is_due_at(at + CONFIRMATION_TIME))
        {
            true => members.push(pod.member),
            false => draft.wait_for(pod.member, Waiting::PodsGone),
        }
    }
    for pod in present {
        draft.act(PodAction::Delete(pod.seen(), why));
    }
    if !members.is_empty() {
        draft.wait(Waiting::Unconfirmed { members, source });
    }
    is_done
}

/// Deletes inspection pods, and pods that a backup tool restored. Returns true once all are gone.
pub fn stop_inspections(draft: &mut Draft<'_>, these: impl Fn(MemberId) -> bool) -> bool {
    let pods = draft.observed.pods.values();
    let pods: Vec<&Pod> = pods.filter(|pod| these(pod.member)).collect();
    for pod in &pods {
        if pod.lifecycle == Lifecycle::Deleting {
            draft.wait_for(pod.member, Waiting::PodsGone);
        } else if pod.phase == PodPhase::Ended {
            draft.act(PodAction::Delete(pod.seen(), DeleteReason::Ended));
        } else if draft.observed.is_restored(pod) {
            draft.act(PodAction::Delete(pod.seen(), DeleteReason::Restored));
        } else {
            draft.act(PodAction::Delete(pod.seen(), DeleteReason::Inspected));
        }
    }
    pods.is_empty()
}

/// Records the new incarnation of a store, with the new member as its only voter.
pub fn record_incarnation(draft: &mut Draft<'_>, cluster_id: &str, new: MemberId) {
    draft.set_identity(cluster_id, vec![new], true);
    draft.plan.progress.membership = Some(Membership {
        voters: [new].into(),
        ..Membership::default()
    });
}

/// Retires the PVCs of earlier incarnations and deletes their members' certificates, so that a member started on one
/// cannot connect. The data is kept. Returns true when done.
pub fn retire_others(
    draft: &mut Draft<'_>,
    new: MemberId,
    source: Option<MemberId>,
    kept_for: Option<MemberId>,
) -> bool {
    let is_earlier = |member: MemberId| member.incarnation() < new.incarnation();
    let volumes = draft.observed.volumes.values();
    let ours = volumes.filter(|volume| volume.cluster_id == draft.identity.cluster_id);
    let others = ours.filter(|volume| volume.is_in_use() && is_earlier(volume.member));
    let others: Vec<&Volume> = others.collect();
    let recorded = draft.recorded.members.iter().map(|known| known.id);
    let trusted = recorded.chain(source);
    let trusted = trusted.chain(others.iter().map(|volume| volume.member));
    let trusted: BTreeSet<MemberId> = trusted.filter(|member| is_earlier(*member)).collect();
    let mut is_done = others.is_empty();
    for member in trusted {
        is_done &= draft.delete_certificate(member);
    }
    for volume in others {
        draft.act(VolumeAction::Retire(volume.seen(), kept_for));
    }
    is_done
}
