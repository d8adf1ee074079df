//! Self-healing: ensures that every member of the roster has a certificate, a PVC and a running pod.
//!
//! A terminated pod is deleted by UID and recreated with the same volume and identity. A PVC is created only for a
//! member that never had one: a member that may have voted must never restart on an empty disk.

use crds::cluster::{AccessMode, Spread};
use crds::{MemberId, quantity};
use jiff::SignedDuration;

use crate::actions::{CertificateAction, DeleteReason, PodAction, VolumeAction};
use crate::plan::draft::Draft;
use crate::plan::loss::{self, Loss};
use crate::plan::maintenance::objects::must_issue;
use crate::plan::maintenance::{objects, pod_update};
use crate::plan::roster::MemberRole;
use crate::plan::waiting::Waiting;
use crate::world::{Lifecycle, Owner, Phase, Pod, PodPhase, PodProblem, StartMode, Volume};

/// The kubelet's reasons.
const PULL_FAILURES: [&str; 4] = [
    "ErrImagePull",
    "ImagePullBackOff",
    "ErrImageNeverPull",
    "InvalidImageName",
];
const PULL_GRACE: jiff::SignedDuration = jiff::SignedDuration::from_mins(1);

/// Minimum time between two pods of a member, to avoid a hot loop on a node that rejects them.
const POD_BACKOFF: SignedDuration = SignedDuration::from_secs(5);

pub fn plan(draft: &mut Draft<'_>) {
    let mut startable = draft.roster();
    startable.retain(|member, role| has_volume(draft, *member, *role));
    // Group actions by kind, because adjacent actions of one kind run concurrently.
    for member in startable.keys() {
        certificate(draft, *member);
    }
    for (member, role) in startable {
        pod(draft, member, StartMode::Serve, role);
    }
}

/// Whether the member's volume exists. If not, creates it, or reports that it is lost.
fn has_volume(draft: &mut Draft<'_>, member: MemberId, role: MemberRole) -> bool {
    let observed = draft.observed;
    let volume = observed.volume_of(member);
    if volume.is_none() && is_first(draft, member, role) {
        draft.act(VolumeAction::Create(member));
        return false;
    }
    let is_another = volume.is_some_and(|volume| !draft.is_original(volume));
    let loss = loss::volume(observed, member, draft.recorded_volume(member));
    match loss {
        Some(Loss::VolumeRetired) => draft.wait(Waiting::VolumeRetired(member)),
        Some(_) if is_another && draft.leader.is_none() => {
            draft.wait_for(member, Waiting::VolumesRecreated);
        }
        Some(_) => draft.wait(Waiting::VolumeLost(member)),
        None => {
            let was_formatted = draft.identity.initialized && role != MemberRole::Joining;
            if was_formatted && loss::disk(observed, member) == Some(Loss::Emptied) {
                draft.wait(Waiting::VolumeLost(member));
            }
        }
    }
    loss.is_none()
}

/// Whether the member cannot have had a volume. A founder may have voted as soon as `initialize` was about to be
/// called, even if the outcome was never recorded.
fn is_first(draft: &Draft<'_>, member: MemberId, role: MemberRole) -> bool {
    let may_have_voted = draft.identity.initialized || draft.is_initializing();
    draft.recorded_volume(member).is_none() && (!may_have_voted || role == MemberRole::Joining)
}

/// Ensures the certificate and pod of a member that is not on the roster yet.
pub fn start(draft: &mut Draft<'_>, member: MemberId, start: StartMode, role: MemberRole) {
    certificate(draft, member);
    pod(draft, member, start, role);
}

/// Ensures a member's certificate. It is always re-read before a pod is created, because the pod could not start if the
/// Secret had been deleted.
pub fn certificate(draft: &mut Draft<'_>, member: MemberId) {
    let known = &draft.observed.credentials.member_expires;
    let is_due =
        must_issue(draft, known.get(&member).copied()) || draft.observed.credentials.is_stale;
    let has_no_pod = draft.observed.pod_of(member).is_none();
    if has_no_pod {
        objects::recheck_mounts(draft);
    }
    if is_due || has_no_pod {
        draft.act(CertificateAction::Ensure(member));
    }
}

/// Ensures a pod in the given start mode. Pods are created in parallel, without any ordering between members.
pub fn pod(draft: &mut Draft<'_>, member: MemberId, start: StartMode, role: MemberRole) {
    let (observed, is_voter) = (draft.observed, role == MemberRole::Voter);
    let starting = |members| Waiting::PodsStarting(members, None);
    let Some(volume) = observed.volume_of(member) else {
        return;
    };
    let Some(pod) = observed.pod_of(member) else {
        draft.act(PodAction::Create {
            member,
            volume_uid: volume.uid.clone(),
            start,
            is_voter,
        });
        return draft.wait_for(member, starting);
    };
    if pod.lifecycle == Lifecycle::Deleting || pod.owner == Owner::Other {
        return draft.wait_for(member, Waiting::PodsGone);
    }
    let is_through = match pod.start {
        StartMode::Inspect => Some(DeleteReason::Inspected),
        StartMode::Rewrite { .. } | StartMode::RewriteAny | StartMode::Restore => {
            Some(DeleteReason::Rewritten)
        }
        StartMode::Serve => None,
    };
    if let Some(why) = is_through.filter(|_| start == StartMode::Serve) {
        return draft.act(PodAction::Delete(pod.seen(), why));
    }
    if pod.phase == PodPhase::Ended {
        return delete_terminated(draft, pod);
    }
    if pod_update::pod(draft, pod, role) {
        return draft.wait_for(member, starting);
    }
    if is_voter && !pod.is_voter {
        draft.act(PodAction::MarkVoter(pod.seen()));
    }
    match &pod.problem {
        Some(problem @ PodProblem::Unschedulable(message)) => {
            draft.wait(Waiting::Unschedulable {
                member,
                hint: missing_volume(draft, volume, message)
                    .or_else(|| missing_node(draft, message)),
                problem: problem.summary().to_owned(),
            });
        }
        Some(PodProblem::Container(message)) if is_image_unavailable(draft, pod, message) => {
            draft.wait_for(member, |all| {
                Waiting::ImageUnavailable(all, message.clone())
            });
        }
        Some(PodProblem::Container(message)) => {
            let message = format!("{message}{}", old_node(draft, pod));
            draft.wait_for(member, |all| {
                Waiting::PodsStarting(all, Some(message.clone()))
            });
        }
        None if pod.phase == PodPhase::Pending => draft.wait_for(member, starting),
        None => {
            if let Some(Phase::TooOld { known, needed }) = observed.phase_of(member) {
                draft.wait_for(member, |members| Waiting::TooOld(members, known, needed));
            }
        }
    }
}

/// Registries fail briefly now and then, so a pull gets some time. A rolling update changes the image of an old pod.
fn is_image_unavailable(draft: &mut Draft<'_>, pod: &Pod, problem: &str) -> bool {
    let since = draft
        .step_began()
        .map_or(pod.created, |it| it.max(pod.created));
    PULL_FAILURES.iter().any(|it| problem.starts_with(it)) && draft.is_due_at(since + PULL_GRACE)
}

/// Returns a hint if the pod's node is too old for the access mode of its volume.
fn old_node(draft: &Draft<'_>, pod: &Pod) -> &'static str {
    let is_old = pod
        .node
        .iter()
        .any(|it| draft.observed.old_nodes.contains(it));
    match is_old && draft.cluster.spec.storage.access_mode == AccessMode::ReadWriteOncePod {
        true => {
            "; before Kubernetes 1.32, many storage drivers leave ReadWriteOncePod volumes owned by root, so the \
             member cannot write to them: upgrade the nodes, or create the cluster with storage.accessMode \
             ReadWriteOnce"
        }
        false => "",
    }
}

/// Returns a hint about `spec.storage` if the pod is unschedulable because of an unbound PVC.
fn missing_volume(draft: &Draft<'_>, volume: &Volume, problem: &str) -> Option<String> {
    let mut of_volume = ["PersistentVolumeClaim", "storageclass"].into_iter();
    let is_volume_affinity = of_volume.any(|word| problem.contains(word));
    if !is_volume_affinity || volume.capacity_bytes.is_some() {
        return None;
    }
    let storage = &draft.cluster.spec.storage;
    let class = match &storage.class_name {
        Some(class) => format!("storage class {class}"),
        None => "the default storage class".to_owned(),
    };
    let size = quantity::of_bytes(volume.requested_bytes).0;
    Some(format!(
        "its PVC is unbound: no {size} volume is available from {class} (spec.storage)"
    ))
}

/// Returns a hint if the pod is unschedulable because of the required anti-affinity between members.
fn missing_node(draft: &Draft<'_>, problem: &str) -> Option<String> {
    let is_required = draft.cluster.spec.scheduling.spread == Spread::Required;
    let hint = "spec.scheduling.spread is Required, so each member needs its own node: add a node";
    (is_required && problem.contains("anti-affinity")).then(|| hint.to_owned())
}

/// Deletes a terminated pod, so that its name can be reused.
pub fn delete_terminated(draft: &mut Draft<'_>, pod: &Pod) {
    let due = pod.created.checked_add(POD_BACKOFF).unwrap_or(draft.now);
    match draft.is_due_at(due) {
        true => draft.act(PodAction::Delete(pod.seen(), DeleteReason::Ended)),
        false => draft.wait(Waiting::FailedPodPause(pod.member)),
    }
}
