//! Rolling updates: applies a changed image or pod setting to running members, one at a time.
//!
//! Progress is derived from the pods. A pod is outdated if its image differs from the spec, if it predates
//! `restartedAt`, or if its hash differs from that of the current spec. An operator upgrade alone therefore restarts
//! nothing. The next member is recorded in status before its pod changes.
//!
//! The order is unready members, lagging members, followers, and finally the leader after a leadership transfer. A
//! serving member goes down only while all other voters are reachable, caught up and Ready, so a bad image stops at the
//! first one. `pod_update` updates pods that are not running right away.
//!
//! A running pod on a node that the spec excludes is left to `migration`.
//!
//! In sidecar mode, app images are also updated one pod at a time, without restarting the member. As in a Deployment,
//! a pod whose app is Ready is never updated while another's is not, so a bad release stops at one pod. A member that
//! is down neither gets new app images nor holds them up.

mod memory_limit;

use std::collections::BTreeSet;

use crds::MemberId;
use crds::job::{Job, RolloutStep};

use crate::actions::Impact;
use crate::plan::budget;
use crate::plan::change::transfer_leader;
use crate::plan::draft::{Draft, OPERATION_OVERDUE_AFTER};
use crate::plan::maintenance::pod_update::{is_idle, loses_volume, update};
use crate::plan::pod_diff::{PodChange, outdated};
use crate::plan::release::updated_member;
use crate::plan::roster::MemberRole;
use crate::plan::waiting::Waiting;
use crate::resources::release::canary;
use crate::world::{Lifecycle, Pod, PodProblem, VolumeState, quorum};

pub fn plan(draft: &mut Draft<'_>) {
    if !draft.identity.initialized {
        return;
    }
    if let Some(member) = updated_member(draft) {
        return review(draft, member);
    }
    // An unfinished membership change takes priority.
    if draft.operation().is_some() || draft.is_changing() {
        return;
    }
    if let Some(hold) = memory_hold(draft) {
        draft.wait(hold);
    }
    match next_member(draft) {
        Next::Of(member) => draft.begin(Job::Rollout(RolloutStep::CloseBudget(member))),
        Next::Blocked { next, by } if !by.is_empty() => {
            let stalled = by.iter().find_map(|member| stalled_app(draft, *member));
            draft.wait(stalled.unwrap_or(Waiting::UpdateBlocked { next, by }));
        }
        Next::Blocked { .. } | Next::Nobody => {
            if let Some(stalled) = canary(draft.cluster).and_then(|it| stalled_app(draft, it)) {
                draft.wait(stalled);
            }
        }
    }
}

/// Reports an updated app that has had its time to start.
fn stalled_app(draft: &mut Draft<'_>, member: MemberId) -> Option<Waiting> {
    let pod = draft.observed.pod_of(member)?;
    let problem = pod
        .app_problem()
        .filter(|_| pod.ready && draft.remedies(pod.member).restart().is_none())?;
    let is_late = draft.is_due_at(pod.created + OPERATION_OVERDUE_AFTER);
    is_late.then(|| Waiting::AppStalled(member, problem.clone()))
}

/// Returns why some voter cannot get the spec's memory limit.
fn memory_hold(draft: &Draft<'_>) -> Option<Waiting> {
    let voters = draft.voters().into_iter();
    let mut pods = voters.filter_map(|voter| draft.observed.pod_of(voter));
    pods.find_map(|pod| memory_limit::hold(draft, pod))
}

fn review(draft: &mut Draft<'_>, member: MemberId) {
    if is_due_for_replacement(draft, member) {
        return draft.finish();
    }
    let is_settled = has_rejoined(draft, member) && blocking_app_problem(draft, member).is_none();
    let is_due = draft.remedies(member).restart().is_some();
    match next_member(draft) {
        Next::Of(next) if next == member => {}
        Next::Of(next) => {
            // Same operation, with a fresh deadline for the next member.
            draft.step(Job::Rollout(RolloutStep::CloseBudget(next)));
            draft.renew_deadline();
        }
        Next::Blocked { .. } if is_due => {}
        // The current member is updated, and others may be blocking the next one.
        Next::Nobody | Next::Blocked { .. } if is_settled => draft.finish(),
        Next::Nobody | Next::Blocked { .. } => {
            draft.step(Job::Rollout(RolloutStep::Rejoin(member)))
        }
    }
}

/// Whether the member needs another node, or is lost and a new member would help: its pod may be running, or its volume
/// is on an unavailable node. A pod that cannot start for another reason waits for a fixed spec instead.
fn is_due_for_replacement(draft: &mut Draft<'_>, member: MemberId) -> bool {
    let pod = draft.observed.pod_of(member);
    let may_run = pod.is_some_and(|pod| pod.runs() || pod.lifecycle == Lifecycle::Deleting);
    let problem = pod.and_then(|pod| pod.problem.as_ref());
    let is_pinned = problem.is_some_and(PodProblem::is_volume_affinity);
    draft.remedies(member).needs_node
        || (may_run || is_pinned) && draft.is_due_for_replacement(member)
}

/// Whether a rolling update is between two members.
pub fn may_yield(draft: &mut Draft<'_>) -> bool {
    updated_member(draft)
        .is_some_and(|it| !is_due_for_replacement(draft, it) && has_rejoined(draft, it))
}

/// Whether the member is serving again, or has lost its volume and needs a replacement instead.
fn has_rejoined(draft: &Draft<'_>, member: MemberId) -> bool {
    let can_start = draft.own_volume(member).is_some_and(|volume| {
        volume.state != VolumeState::Retired
            && (volume.lifecycle == Lifecycle::Present || draft.observed.pod_of(member).is_some())
    });
    let is_caught_up = draft.leader.is_some_and(|it| it.is_caught_up(member));
    !can_start
        || !draft.voters().contains(&member)
        || (is_caught_up && draft.observed.is_ready(member))
}

/// Returns the app problem that the operation waits for.
fn blocking_app_problem(draft: &Draft<'_>, member: MemberId) -> Option<String> {
    let pod = draft.observed.pod_of(member)?;
    let is_waited_for = updated_member(draft) == Some(member)
        && !draft.is_overdue()
        && draft.remedies(pod.member).restart().is_none();
    pod.app_problem().filter(|_| is_waited_for).cloned()
}

enum Next {
    Nobody,
    Of(MemberId),
    /// The next member, and those that must become healthy first. `by` is empty if the cause is not a member.
    Blocked {
        next: MemberId,
        by: Vec<MemberId>,
    },
}

fn next_member(draft: &Draft<'_>) -> Next {
    let (voters, leader, current) = (draft.voters(), draft.leader, updated_member(draft));
    let pods = voters.iter().filter_map(|it| draft.observed.pod_of(*it));
    let mut due: Vec<&Pod> = pods.collect();
    due.retain(|pod| {
        draft.remedies(pod.member).restart().is_some()
            && !is_idle(draft, pod, MemberRole::Voter)
            && !draft.remedies(pod.member).needs_node
            && memory_limit::hold(draft, pod).is_none()
            && !(is_app_only(draft, pod) && leader.is_some_and(|it| !it.is_alive(pod.member)))
    });
    // The sort is stable, so the oldest of equal members comes first.
    due.sort_by_key(|pod| {
        let is_caught_up = leader.is_some_and(|leader| leader.is_caught_up(pod.member));
        let leads = leader.is_some_and(|leader| leader.id == pod.member);
        let is_next = Some(pod.member) != current;
        let is_app_healthy = pod.app_problem().is_none();
        (pod.ready, is_caught_up, leads, is_next, is_app_healthy)
    });
    let mut first = None;
    for pod in due {
        let next = pod.member;
        let Some(by) = blockers(draft, &voters, pod) else {
            return Next::Of(next);
        };
        first.get_or_insert(Next::Blocked { next, by });
    }
    first.unwrap_or(Next::Nobody)
}

fn is_app_only(draft: &Draft<'_>, pod: &Pod) -> bool {
    draft.remedies(pod.member).restart() == Some(PodChange::App)
}

/// Returns the members that block this one's restart, or `None` if it may go down.
fn blockers(draft: &Draft<'_>, voters: &BTreeSet<MemberId>, pod: &Pod) -> Option<Vec<MemberId>> {
    let observed = draft.observed;
    if let Some(canary) = canary(draft.cluster).filter(|it| *it != pod.member)
        && !observed.present_pod(canary).is_some_and(Pod::is_endpoint)
    {
        return Some(vec![canary]);
    }
    let others = voters.iter().copied().filter(|voter| *voter != pod.member);
    let Some(leader) = draft.leader else {
        // If all members run but a quorum of them has no leader, the unready pods may be the cause.
        let is_up = |voter: MemberId| observed.pod_of(voter).is_some_and(Pod::is_up);
        let by: Vec<MemberId> = others.filter(|other| !is_up(*other)).collect();
        let leaderless = voters.iter().filter(|voter| is_leaderless(draft, **voter));
        let is_stuck = quorum::is_reached(leaderless.count(), voters.len());
        let is_free = by.is_empty() && is_stuck && !pod.ready && is_leaderless(draft, pod.member);
        return (!is_free).then_some(by);
    };
    // A restarted member would not come back while a user-provided Secret is missing or invalid.
    let secret = observed.credentials.unusable_secret();
    if leader.raft.membership.is_joint() || secret.is_some() {
        return Some(Vec::new());
    }
    if observed.is_quorum_recreated(draft.recorded) {
        return Some(Vec::new());
    }
    let is_healthy = |member: MemberId| {
        leader.is_caught_up(member)
            && observed.is_ready(member)
            && blocking_app_problem(draft, member).is_none()
            && (pod.app_problem().is_some()
                || observed.pod_of(member).and_then(Pod::app_problem).is_none())
    };
    let others = others.filter(|other| leader.is_alive(*other) || !is_app_only(draft, pod));
    let by: Vec<MemberId> = others.filter(|other| !is_healthy(*other)).collect();
    (!by.is_empty()).then_some(by)
}

/// Whether the member is running and itself reports that it has no leader.
fn is_leaderless(draft: &Draft<'_>, member: MemberId) -> bool {
    let observed = draft.observed;
    let runs = observed.pod_of(member).is_some_and(Pod::runs);
    runs && observed.report_of(member).is_some_and(|report| {
        let raft = report.raft.as_ref();
        raft.is_none_or(|raft| raft.leader.is_none())
    })
}

pub fn change(draft: &mut Draft<'_>) {
    let Some(member) = updated_member(draft) else {
        return;
    };
    match next_member(draft) {
        Next::Of(next) if next == member => restart(draft, member),
        Next::Blocked { next, by } if next == member && !by.is_empty() => {
            draft.wait(Waiting::UpdateBlocked { next, by });
        }
        _ if !has_rejoined(draft, member) => draft.wait(Waiting::Rejoin(member)),
        _ => {
            if let Some(problem) = blocking_app_problem(draft, member) {
                draft.wait(Waiting::App(member, problem));
            }
        }
    }
    let mut left = outdated(draft.cluster, draft.observed, draft.now);
    left.retain(|other| *other != member);
    if !left.is_empty() {
        draft.wait(Waiting::PendingUpdates(left));
    }
}

fn restart(draft: &mut Draft<'_>, member: MemberId) {
    let pod = draft.observed.pod_of(member);
    let Some((pod, due)) = pod.zip(draft.remedies(member).restart()) else {
        return;
    };
    if loses_volume(draft, member, due) {
        return draft.wait(Waiting::VolumesTerminating(vec![member]));
    }
    let voters = draft.voters();
    if voters.len() > 1 && due != PodChange::App {
        if !budget::is_closed(draft) {
            return draft.step(Job::Rollout(RolloutStep::CloseBudget(member)));
        }
        if let Some(leader) = draft.leader.filter(|leader| leader.id == member) {
            draft.step(Job::Rollout(RolloutStep::HandOver(member)));
            return transfer_leader(draft, &leader, &voters);
        }
    }
    draft.step(Job::Rollout(RolloutStep::Restart(member)));
    if memory_limit::awaits_snapshot(draft, pod) {
        return;
    }
    draft.act(update(draft, pod, due, Impact::Vote { of: voters }));
}
