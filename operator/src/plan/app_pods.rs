//! Keeps the Deployment of the app pods in step with `spec.replicas` and `spec.template`.
//!
//! Scaling never waits for the store. New pods and new versions do, until every member runs the current spec. So a bad
//! version stops at the first member, and no app pod takes the room of a member that is about to start. A member that
//! is down does not hold up a new version.

use crds::MemberId;
use jiff::SignedDuration;

use super::app_shutdown::{self, Shutdown};
use super::draft::Draft;
use super::maintenance::hibernation::is_hibernated;
use super::pod_diff::outdated;
use super::release::{absent_voters, updated_member};
use super::reports::AppPodsState;
use super::waiting::Waiting;
use crate::actions::AppPodsAction;
use crate::resources::app_pods;
use crate::resources::release::canary;
use crate::world::{
    AppPods, Deployment, Lifecycle, Owner, Pod, audiences, default_access, needed_audience,
};

/// No watch reports a granted permission, a changed policy or the deletion of a foreign Deployment.
pub const RETRY_INTERVAL: SignedDuration = SignedDuration::from_secs(15);
const REJECTED_POD_RETRY: SignedDuration = SignedDuration::from_secs(5);

pub fn plan(draft: &mut Draft<'_>) {
    let found = &draft.observed.app_pods;
    let is_blocked = |it: &Waiting| matches!(it, Waiting::HibernationBlocked(_));
    let is_hibernated = is_hibernated(draft.cluster, &draft.plan.progress)
        && !draft.plan.waiting.iter().any(is_blocked);
    let Some(count) = draft.cluster.spec.app_pods().filter(|_| !is_hibernated) else {
        return stop(draft);
    };
    let problem = match found {
        AppPods::Absent => return create(draft),
        AppPods::Present(deployment) => return maintain(draft, deployment, count),
        AppPods::Foreign => AppPodsState::Foreign,
        AppPods::Forbidden(message) => AppPodsState::Rejected(message.clone()),
        AppPods::Unreadable(message) => AppPodsState::Failed(message.clone()),
    };
    draft.plan.app_pods = Some(problem);
    draft.wake_at(draft.now + RETRY_INTERVAL);
}

fn stop(draft: &mut Draft<'_>) {
    let Shutdown { action, runs_until } = app_shutdown::plan(&draft.observed.app_pods, draft.now);
    draft.plan.actions.extend(action.map(Into::into));
    if let Some(at) = runs_until {
        draft.wake_at(at);
    }
}

fn create(draft: &mut Draft<'_>) {
    draft.plan.app_pods = Some(AppPodsState::AfterMembers);
    if are_members_current(draft) || waits_only_for_canary(draft) {
        draft.act(AppPodsAction::Create);
        draft.plan.app_pods = Some(AppPodsState::Updating);
    }
}

fn maintain(draft: &mut Draft<'_>, found: &Deployment, count: i32) {
    if found.lifecycle == Lifecycle::Deleting || found.owner == Owner::Other {
        draft.plan.app_pods = Some(AppPodsState::Terminating);
        return stop(draft);
    }
    let (version, audiences) = (found.version.clone(), audiences(draft.cluster));
    let restarted_at = draft.cluster.spec.restarted_at.as_ref().map(|it| it.0);
    let is_outdated = found.template_hash != app_pods::hash(draft.cluster)
        || restarted_at > found.restarted_at
        || needed_audience(draft.cluster).is_some_and(|it| found.audience != Some(it));
    if is_outdated && may_update(draft) {
        // The default rules must grant the previous ServiceAccount until its last pod is gone.
        let changes_account = default_access::grants_app_containers(draft.cluster)
            && found.account != Some(default_access::service_account(draft.cluster));
        let adds_token = found.lacks_token(&audiences) || changes_account;
        draft.act(AppPodsAction::Update {
            adds_token,
            version,
        });
        draft.plan.app_pods = Some(AppPodsState::Updating);
        return;
    }
    if found.desired != count || found.strategy != Some(app_pods::strategy(draft.cluster)) {
        draft.act(AppPodsAction::Scale { count, version });
    } else if found.owner == Owner::Nobody {
        draft.act(AppPodsAction::Adopt { version });
    } else if is_retry_due(draft, found) {
        draft.act(AppPodsAction::Retry {
            at: draft.now,
            version,
        });
    }
    draft.plan.app_pods = match found {
        _ if is_outdated => Some(AppPodsState::AfterMembers),
        Deployment {
            is_overdue: true, ..
        } => Some(AppPodsState::Overdue),
        Deployment {
            is_updating: true, ..
        } => Some(AppPodsState::Updating),
        _ => None,
    };
}

/// At a full quota, each new pod is rejected until an old one has terminated. A ReplicaSet does not notice when that
/// has happened, and backs off for up to 16 minutes.
fn is_retry_due(draft: &mut Draft<'_>, found: &Deployment) -> bool {
    draft.recorded.release.is_some()
        && found.failure.is_some()
        && found.pods.replicas < found.desired
        && !found.is_overdue
        && found
            .retried_at
            .is_none_or(|at| draft.is_due_at(at + REJECTED_POD_RETRY))
}

/// Whether the members have tried the spec as far as they can.
fn may_update(draft: &mut Draft<'_>) -> bool {
    let absent = absent_voters(draft);
    let is_held_up =
        !absent.is_empty() && updated_member(draft).is_none_or(|it| absent.contains(&it));
    canary(draft.cluster).is_none() && (is_held_up || are_members_current(draft))
}

/// Whether a release has halted, and all other members run the last template that worked.
fn waits_only_for_canary(draft: &Draft<'_>) -> bool {
    let runs = |voter| draft.observed.pod_of(voter).is_some_and(Pod::is_up);
    let others_run = |canary| {
        draft
            .voters()
            .into_iter()
            .all(|voter| voter == canary || runs(voter))
    };
    draft.serving().is_some() && canary(draft.cluster).is_some_and(others_run)
}

/// Whether the store serves with all its voters, and each of them runs the current spec.
fn are_members_current(draft: &Draft<'_>) -> bool {
    let (observed, voters) = (draft.observed, draft.voters());
    let runs = |voter: &MemberId| observed.pod_of(*voter).is_some_and(Pod::is_up);
    draft.serving().is_some()
        && draft.operation().is_none()
        && voters.len() == draft.replicas()
        && voters.iter().all(runs)
        && outdated(draft.cluster, observed, draft.now).is_empty()
}
