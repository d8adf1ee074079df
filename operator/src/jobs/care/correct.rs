//! Corrects outdated pods that do not run, at once and also in the middle of another operation. So a wrong spec can
//! always be corrected. `rollout` makes the same changes to pods that run, one at a time.

use crds::MemberId;
use crds::job::{Job, JoinStep};

use crate::actions::{Cost, PodAction};
use crate::jobs::draft::Draft;
use crate::jobs::roster::Seat;
use crate::jobs::wanted::Due;
use crate::world::{Leader, Pod, Start};

/// Whether changing this pod does no harm: it does not run, or has never had a vote. The change
/// is refused when the pod or the cluster object has moved since.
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

/// Whether the volume would be deleted with the pod, because its claim is being deleted. Another image is set in place.
pub fn ends_volume(draft: &Draft<'_>, member: MemberId, due: Due) -> bool {
    due == Due::Template && draft.observed.is_volume_going(member)
}

/// Corrects a pod that does not run, and notes another name of the same image. Returns true if another pod is about to
/// replace it.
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
            // The change was taken back before the kubelet has seen it: the running container is right, and is never
            // replaced.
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
