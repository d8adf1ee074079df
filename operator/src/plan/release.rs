//! Follows a change of the app in sidecar mode, in `status.release`.
//!
//! The first pod that has the new template and is not Ready is the release's canary. `resources::release` keeps that
//! template from all other pods until the canary is Ready. A template that is Ready everywhere is recorded as working.

use crds::MemberId;
use crds::job::Job;
use crds::release::{Canary, Release};
use jiff::SignedDuration;

use super::draft::Draft;
use super::maintenance::hibernation::is_hibernated;
use super::pod_diff::outdated;
use crate::actions::AppPodsAction;
use crate::resources::release::{canary, revision};
use crate::world::{CONFIRMATION_TIME, Lifecycle, Pod, PodProblem};

/// Secrets are not watched, so this is when a reconcile sees the recorded template, or writes it again.
const KEEP_POLL: SignedDuration = SignedDuration::from_secs(1);

/// Runs after `app_pods`, whose state it reads.
pub fn plan(draft: &mut Draft<'_>) {
    let Some(template) = &draft.cluster.spec.template else {
        return draft.plan.progress.release = None;
    };
    let Some(templates) = &draft.observed.templates else {
        return;
    };
    if is_hibernated(draft.cluster, &draft.plan.progress) {
        return;
    }
    let is_new = templates.working.as_ref() != Some(template);
    let was_running = is_new || draft.recorded.release.is_some();
    let is_running = is_updating(draft) || (was_running && !is_ready_everywhere(draft));
    if is_new && !is_running {
        draft.act(AppPodsAction::KeepTemplate);
        draft.wake_at(draft.now + KEEP_POLL);
    }
    let canary = next_canary(draft).filter(|_| is_new && templates.working.is_some());
    let canary = canary.map(|member| Canary {
        member,
        revision: revision(draft.cluster),
    });
    draft.plan.progress.release = (is_new || is_running).then_some(Release { canary });
}

/// Returns the voters that are down, and that need neither an update nor room in order to return.
pub fn absent_voters(draft: &mut Draft<'_>) -> Vec<MemberId> {
    let Some(leader) = draft.serving() else {
        return Vec::new();
    };
    let mut absent = Vec::from_iter(draft.voters());
    absent.retain(|voter| {
        let is_restarting = updated_member(draft) == Some(*voter);
        !leader.is_alive(*voter)
            && match draft.observed.pod_of(*voter) {
                None => draft.own_volume(*voter).is_none(),
                Some(pod) if pod.lifecycle == Lifecycle::Deleting => pod
                    .grace_ends
                    .is_some_and(|at| draft.is_due_at(at + CONFIRMATION_TIME)),
                Some(pod) => is_pinned(pod) || (pod.node.is_some() && !is_restarting),
            }
    });
    absent
}

/// Returns the member that a rolling update is at.
pub fn updated_member(draft: &Draft<'_>) -> Option<MemberId> {
    match draft.job()? {
        Job::Rollout(step) => Some(step.member()),
        _ => None,
    }
}

fn is_updating(draft: &mut Draft<'_>) -> bool {
    let absent = absent_voters(draft);
    let mut due = outdated(draft.cluster, draft.observed, draft.now);
    due.extend(updated_member(draft));
    draft.plan.app_pods.is_some() || due.iter().any(|member| !absent.contains(member))
}

fn is_ready_everywhere(draft: &mut Draft<'_>) -> bool {
    let (observed, absent) = (draft.observed, absent_voters(draft));
    let is_ready = |voter| {
        absent.contains(&voter) || observed.present_pod(voter).is_some_and(Pod::is_endpoint)
    };
    let app_pods = observed.app_pods.deployment();
    draft.serving().is_some()
        && draft.voters().into_iter().all(is_ready)
        && app_pods.is_none_or(|it| it.pods.ready_replicas >= it.desired)
}

fn next_canary(draft: &Draft<'_>) -> Option<MemberId> {
    let updated_pod = |member| {
        let pod = draft.observed.present_pod(member)?;
        (pod.app.is_some() && draft.remedies(member).restart().is_none()).then_some(pod)
    };
    let voters = draft.voters();
    let known = canary(draft.cluster).filter(|member| voters.contains(member));
    let known = known.filter(|member| !updated_pod(*member).is_some_and(Pod::is_endpoint));
    let fails = |pod: &Pod| match pod.runs() {
        true => pod.ready && pod.app_problem().is_some(),
        false => !is_pinned(pod),
    };
    // Without a quorum no app becomes Ready, and the other pods may need the new template in order to start.
    let mut candidates = voters.into_iter().filter(|_| draft.serving().is_some());
    known.or_else(|| candidates.find(|member| updated_pod(*member).is_some_and(fails)))
}

/// Whether the pod waits for the node that has its volume, whatever its template is.
fn is_pinned(pod: &Pod) -> bool {
    pod.problem
        .as_ref()
        .is_some_and(PodProblem::is_volume_affinity)
}
