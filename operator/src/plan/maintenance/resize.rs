//! Gives running pods their memory and the size of their volume. If Kubernetes cannot raise the memory in place,
//! `rollout` restarts the pod for a change of the spec, and `growth` replaces the member for autoscaling.

use jiff::SignedDuration;

use crate::actions::PodAction;
use crate::plan::draft::Draft;
use crate::plan::pod_diff::DEFERRED_MAX;
use crate::plan::remedy::Remedies;
use crate::plan::waiting::Waiting;
use crate::resources::volume_size;
use crate::world::sizes::{Memory, larger_successor};
use crate::world::{Pod, Resize};

/// Somebody may have raised a quota meanwhile.
const RETRY_AFTER: SignedDuration = SignedDuration::from_mins(1);

pub fn plan(draft: &mut Draft<'_>) {
    let volume_bytes = volume_size::bytes(draft.cluster);
    for member in draft.roster().into_keys() {
        let pod = draft.observed.pod_of(member).filter(|it| it.node.is_some());
        if let Some(pod) = pod.filter(|it| it.is_up() && it.volume_bytes.is_some_and(|it| it != volume_bytes))
            // Two changes of one pod would conflict.
            && let Remedies { update: None, resize: None, .. } = draft.remedies(member)
        {
            draft.act(PodAction::SetVolumeSize(pod.seen(), volume_bytes));
        }
        // A successor was created with the target, unless that has failed before.
        let pod = pod.filter(|_| larger_successor(draft.cluster) != Some(member));
        if let Some((pod, memory)) = pod.zip(draft.remedies(member).resize) {
            resize(draft, pod, memory);
        }
    }
}

fn resize(draft: &mut Draft<'_>, pod: &Pod, memory: Memory) {
    let is_blocked = draft.desired.pod.resize_problem(pod).is_some();
    if !pod.asks_for(&memory) {
        let rejected = draft.observed.responses.rejected_resize.get(&pod.member);
        let rejected = rejected.filter(|it| it.subject == (pod.uid.clone(), memory.limit_bytes()));
        if rejected.is_none_or(|it| draft.is_due_at(it.at + RETRY_AFTER)) {
            draft.act(PodAction::Resize(pod.seen(), memory));
            // No watch reports a rejection, so requeue immediately to check for one.
            draft.wake_at(draft.now);
        }
    } else if pod.resize == Resize::Done {
        draft.act(PodAction::MarkResized(pod.seen(), memory));
    } else if let Resize::Deferred { since, .. } = pod.resize {
        draft.is_due_at(since + DEFERRED_MAX);
    }
    if !is_blocked {
        draft.wait_for(pod.member, Waiting::Resizing);
    }
}
