//! Raises the memory of running pods in place. If Kubernetes cannot, `rollout` restarts the pod for a change of the
//! spec, and `growth` replaces the member for autoscaling.

use jiff::SignedDuration;

use crate::actions::PodAction;
use crate::plan::draft::Draft;
use crate::plan::pod_diff::DEFERRED_MAX;
use crate::plan::waiting::Waiting;
use crate::world::sizes::{Memory, larger_successor};
use crate::world::{Pod, Resize};

/// Somebody may have raised a quota meanwhile.
const RETRY_AFTER: SignedDuration = SignedDuration::from_mins(1);

pub fn plan(draft: &mut Draft<'_>) {
    for member in draft.roster().into_keys() {
        let pod = draft.observed.pod_of(member).filter(|it| it.node.is_some());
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
