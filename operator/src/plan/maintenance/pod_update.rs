//! Updates outdated pods that are not running, immediately and even during another operation, so that a bad spec can
//! always be fixed. `rollout` applies the same updates to running pods, one at a time.

use crds::MemberId;
use crds::job::{Job, JoinStep};

use crate::actions::{Cost, PodAction};
use crate::plan::draft::Draft;
use crate::plan::pod_diff::Due;
use crate::plan::roster::Seat;
use crate::world::{Leader, Pod, Start};

/// Whether the pod can change without affecting the quorum: it is not running, or has never voted.
pub fn is_idle(draft: &Draft<'_>, pod: &Pod, seat: Seat) -> bool {
    let is_alive = |leader: Leader<'_>| leader.is_alive(pod.member);
    let never_voted = match (seat, draft.job()) {
        (Seat::Voter, _) => draft.is_formatting(),
        // A new member may vote from the step `Promote` on.
        (_, Some(Job::ScaleOut(step) | Job::Replace(_, step))) => {
            !pod.ready && !matches!(step, JoinStep::Promote(_))
        }
        _ => false,
    };
    pod.start == Start::Inspect
        || never_voted
        || (!pod.runs() && !draft.leader.is_some_and(is_alive))
}

/// Whether the change would delete a pod whose PVC is terminating, and so lose the volume. Image changes happen in
/// place.
pub fn ends_volume(draft: &Draft<'_>, member: MemberId, due: Due) -> bool {
    due == Due::Template && draft.observed.is_volume_going(member)
}

/// Updates an idle pod, or the image annotation of any pod. Returns true if the member is about to restart.
pub fn pod(draft: &mut Draft<'_>, pod: &Pod, seat: Seat) -> bool {
    match draft.wanted.due(pod) {
        Some(Due::Name) => draft.act(set_image(draft, pod, None, Cost::Nothing)),
        Some(due) if is_idle(draft, pod, seat) && !ends_volume(draft, pod.member, due) => {
            draft.act(renew(draft, pod, due, Cost::Nothing));
            return true;
        }
        _ => {}
    }
    false
}

pub fn renew(draft: &Draft<'_>, pod: &Pod, due: Due, cost: Cost) -> PodAction {
    match due {
        Due::Name | Due::Image => {
            // The change was reverted before the kubelet saw it, so the running container will not be replaced.
            let is_taken_back = pod.started_image == draft.wanted.image;
            let replaces = pod.container.clone().filter(|_| !is_taken_back);
            set_image(draft, pod, replaces, cost)
        }
        Due::App => set_app_images(draft, pod),
        Due::Template => PodAction::Renew(pod.seen(), cost),
    }
}

fn set_image(draft: &Draft<'_>, pod: &Pod, replaces: Option<String>, cost: Cost) -> PodAction {
    PodAction::SetImage {
        pod: pod.seen(),
        image: draft.wanted.image.to_owned(),
        replaces,
        cost,
    }
}

fn set_app_images(draft: &Draft<'_>, pod: &Pod) -> PodAction {
    let app = pod.app.clone().unwrap_or_default();
    let mut images = draft.wanted.app_images.clone();
    images.retain(|container, image| app.images.get(container) != Some(image));
    let replaces = images.keys().filter_map(|name| app.containers.get(name));
    PodAction::SetAppImages {
        pod: pod.seen(),
        replaces: replaces.cloned().collect(),
        images,
    }
}
