//! Updates outdated pods that are not running, immediately and even during another operation, so that a bad spec can
//! always be fixed. `rollout` applies the same updates to running pods, one at a time.

use crds::MemberId;
use crds::job::{Job, JoinStep};

use crate::actions::{Impact, PodAction};
use crate::plan::draft::Draft;
use crate::plan::pod_diff::PodChange;
use crate::plan::roster::MemberRole;
use crate::resources::release::holds_back;
use crate::world::{Leader, Pod, StartMode};

/// Whether the pod can change without affecting the quorum: it is not running, has never voted, or is blocked by a slow
/// entry in a store without a leader.
pub fn is_idle(draft: &Draft<'_>, pod: &Pod, role: MemberRole) -> bool {
    let is_alive = |leader: Leader<'_>| leader.is_alive(pod.member);
    let never_voted = match (role, draft.job()) {
        (MemberRole::Voter, _) => draft.is_formatting(),
        // A new member may vote from the step `Promote` on.
        (_, Some(Job::ScaleOut(step) | Job::Replace(_, step))) => {
            !pod.ready && !matches!(step, JoinStep::Promote(_))
        }
        _ => false,
    };
    let member = draft.observed.members.get(&pod.member);
    let is_blocked = member.is_some_and(|it| it.slow_entry.is_some());
    pod.start == StartMode::Inspect
        || draft.recorded.standby.is_some()
        // A restore starts over with the memory that its data needs.
        || (pod.start == StartMode::Restore && pod.memory_limit < Some(draft.desired.memory.current)
            && draft.desired.memory.is_automatic())
        || never_voted
        || (is_blocked && draft.leader.is_none())
        || (!pod.runs() && !draft.leader.is_some_and(is_alive))
}

/// Whether the change would delete a pod whose PVC is terminating, and so lose the volume. Image changes happen in
/// place.
pub fn loses_volume(draft: &Draft<'_>, member: MemberId, due: PodChange) -> bool {
    due == PodChange::Template && draft.observed.is_volume_terminating(member)
}

/// Updates an idle pod, or the image annotation of any pod. Returns true if the member is about to restart.
pub fn pod(draft: &mut Draft<'_>, pod: &Pod, role: MemberRole) -> bool {
    match draft.remedies(pod.member).update {
        Some(PodChange::Name) => draft.act(set_image(draft, pod, None, Impact::Nothing)),
        Some(_) if pod.start == StartMode::Serve && holds_back(draft.cluster, pod.member) => {}
        Some(due) if is_idle(draft, pod, role) && !loses_volume(draft, pod.member, due) => {
            draft.act(update(draft, pod, due, Impact::Nothing));
            return true;
        }
        _ => {}
    }
    false
}

pub fn update(draft: &Draft<'_>, pod: &Pod, due: PodChange, impact: Impact) -> PodAction {
    match due {
        PodChange::Name | PodChange::Image => {
            // The change was reverted before the kubelet saw it, so the running container will not be replaced.
            let is_taken_back = pod.started_image == draft.desired.pod.image;
            let replaces = pod.container.clone().filter(|_| !is_taken_back);
            set_image(draft, pod, replaces, impact)
        }
        PodChange::App => set_app_images(draft, pod),
        PodChange::Template => PodAction::Renew(pod.seen(), impact),
    }
}

fn set_image(draft: &Draft<'_>, pod: &Pod, replaces: Option<String>, impact: Impact) -> PodAction {
    PodAction::SetImage {
        pod: pod.seen(),
        image: draft.desired.pod.image.to_owned(),
        replaces,
        impact,
    }
}

fn set_app_images(draft: &Draft<'_>, pod: &Pod) -> PodAction {
    let app = pod.app.clone().unwrap_or_default();
    let mut images = draft.desired.pod.app_images.clone();
    images.retain(|container, image| app.images.get(container) != Some(image));
    let replaces = images.keys().filter_map(|name| app.containers.get(name));
    PodAction::SetAppImages {
        pod: pod.seen(),
        replaces: replaces.cloned().collect(),
        images,
    }
}
