//! Rolling updates: applies a changed image or pod setting to running members, one at a time.
//!
//! Progress is derived from the pods. A pod is outdated if its image differs from the spec, if it predates
//! `restartedAt`, or if its hash differs from what its own renderer revision gives for the current spec. An operator
//! upgrade alone therefore restarts nothing. The next member is recorded in status before its pod changes.
//!
//! The order is unready members, lagging members, followers, and finally the leader after a leadership transfer. A
//! serving member goes down only while all other voters are reachable, caught up and Ready, so a bad image stops at the
//! first one. `pod_update` updates pods that are not running right away.
//!
//! Scaling and replacing a lost voter take priority. They start as soon as the current member is back or is itself due
//! for replacement.
//!
//! In sidecar mode, app images are also updated one pod at a time, without restarting the member. The next pod waits
//! until they are Ready, but only up to the operation's deadline, because the app may be failing for unrelated reasons.

use std::collections::BTreeSet;

use crds::MemberId;
use crds::job::{Job, RolloutStep};
use jiff::Timestamp;

use crate::actions::Cost;
use crate::plan::change::transfer;
use crate::plan::draft::Draft;
use crate::plan::maintenance::pod_update::{ends_volume, is_idle, renew};
use crate::plan::pod_diff::{Due, outdated};
use crate::plan::roster::Seat;
use crate::plan::waiting::Waiting;
use crate::plan::{budget, membership};
use crate::world::{Life, Pod, VolumeState, quorum};

/// Starts, continues or completes a rollout.
pub fn plan(draft: &mut Draft<'_>) {
    if !draft.identity.initialized {
        return;
    }
    if let Some(member) = current(draft) {
        return review(draft, member);
    }
    // An unfinished membership change takes priority.
    if draft.operation().is_some() || draft.is_changing() {
        return;
    }
    match turn(draft) {
        Turn::Of(member) => draft.begin(Job::Rollout(RolloutStep::CloseBudget(member))),
        Turn::Blocked { next, by } if !by.is_empty() => {
            draft.wait(Waiting::TurnBlocked { next, by });
        }
        Turn::Blocked { .. } | Turn::Nobody => {}
    }
}

/// Returns the member being updated, if a rollout is running.
fn current(draft: &Draft<'_>) -> Option<MemberId> {
    match draft.job()? {
        Job::Rollout(step) => Some(step.member()),
        _ => None,
    }
}

fn review(draft: &mut Draft<'_>, member: MemberId) {
    if is_lost_for_good(draft, member) {
        return draft.finish();
    }
    let is_back = is_back(draft, member);
    if is_back && gives_way(draft) {
        return;
    }
    let is_settled = is_back && app_in_trouble(draft, member).is_none();
    let pod = draft.observed.pod_of(member);
    let is_due = pod.is_some_and(|pod| draft.wanted.restart(pod).is_some());
    match turn(draft) {
        Turn::Of(next) if next == member => {}
        Turn::Of(next) => {
            // Same operation, with a fresh deadline for the next member.
            draft.step(Job::Rollout(RolloutStep::CloseBudget(next)));
            draft.renew_deadline();
        }
        Turn::Blocked { .. } if is_due => {}
        // The current member is updated, and others may be blocking the next one.
        Turn::Nobody | Turn::Blocked { .. } if is_settled => draft.finish(),
        Turn::Nobody | Turn::Blocked { .. } => {
            draft.step(Job::Rollout(RolloutStep::Rejoin(member)))
        }
    }
}

/// Whether the member's pod may be running but the leader has not reached it for too long. A member whose pod cannot
/// start waits for a fixed spec instead.
fn is_lost_for_good(draft: &mut Draft<'_>, member: MemberId) -> bool {
    let pod = draft.observed.pod_of(member);
    let may_run = pod.is_some_and(|pod| pod.runs() || pod.life == Life::Deleting);
    let leader = draft.leader.filter(|_| may_run);
    leader.is_some_and(|leader| draft.is_lost_for_good(&leader, member))
}

/// Yields to scaling, because new members get the current spec and removed ones need no update, and to the replacement
/// of a lost voter, which would block the rollout.
fn gives_way(draft: &mut Draft<'_>) -> bool {
    let rollout = draft.plan.progress.operation.take();
    membership::plan(draft);
    let gives_way = draft.operation().is_some();
    if !gives_way {
        draft.plan.progress.operation = rollout;
    }
    gives_way
}

/// Whether the member is serving again, or has lost its volume and needs a replacement instead.
fn is_back(draft: &Draft<'_>, member: MemberId) -> bool {
    let can_start = draft.own_volume(member).is_some_and(|volume| {
        volume.state != VolumeState::Retired
            && (volume.life == Life::Present || draft.observed.pod_of(member).is_some())
    });
    let is_caught_up = draft.leader.is_some_and(|it| it.is_caught_up(member));
    !can_start
        || !draft.voters().contains(&member)
        || (is_caught_up && draft.observed.is_ready(member))
}

/// Returns the app problem that delays the next member, and until when.
fn app_in_trouble(draft: &Draft<'_>, member: MemberId) -> Option<(String, Timestamp)> {
    let pod = draft.observed.pod_of(member)?;
    let trouble = pod.app.as_ref()?.trouble.clone()?;
    let until = draft.deadline()?;
    let is_waited_for = current(draft) == Some(member) && until > draft.now;
    (is_waited_for && draft.wanted.restart(pod).is_none()).then_some((trouble, until))
}

enum Turn {
    Nobody,
    Of(MemberId),
    /// The next member, and those that must become healthy first. `by` is empty if the cause is not a member.
    Blocked {
        next: MemberId,
        by: Vec<MemberId>,
    },
}

fn turn(draft: &Draft<'_>) -> Turn {
    let (voters, leader, current) = (draft.voters(), draft.leader, current(draft));
    let pods = voters.iter().filter_map(|it| draft.observed.pod_of(*it));
    let mut due: Vec<&Pod> = pods.collect();
    due.retain(|pod| draft.wanted.restart(pod).is_some() && !is_idle(draft, pod, Seat::Voter));
    // The sort is stable, so the oldest of equal members comes first.
    due.sort_by_key(|pod| {
        let is_caught_up = leader.is_some_and(|leader| leader.is_caught_up(pod.member));
        let leads = leader.is_some_and(|leader| leader.id == pod.member);
        let is_next = Some(pod.member) != current;
        let app_is_well = pod.app.as_ref().is_none_or(|app| app.trouble.is_none());
        (pod.ready, is_caught_up, leads, is_next, app_is_well)
    });
    let mut first = None;
    for pod in due {
        let next = pod.member;
        let Some(by) = blockers(draft, &voters, pod) else {
            return Turn::Of(next);
        };
        first.get_or_insert(Turn::Blocked { next, by });
    }
    first.unwrap_or(Turn::Nobody)
}

/// Returns the members that keep this one from its turn, or none if it may go down.
fn blockers(draft: &Draft<'_>, voters: &BTreeSet<MemberId>, pod: &Pod) -> Option<Vec<MemberId>> {
    let observed = draft.observed;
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
    let secret = observed.credentials.useless_secret();
    if leader.raft.membership.is_joint() || secret.is_some() {
        return Some(Vec::new());
    }
    let is_well = |member: MemberId| {
        leader.is_caught_up(member)
            && observed.is_ready(member)
            && app_in_trouble(draft, member).is_none()
    };
    let by: Vec<MemberId> = others.filter(|other| !is_well(*other)).collect();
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

/// Advances the update of the current member.
pub fn change(draft: &mut Draft<'_>) {
    let Some(member) = current(draft) else {
        return;
    };
    match turn(draft) {
        Turn::Of(next) if next == member => restart(draft, member),
        Turn::Blocked { next, by } if next == member && !by.is_empty() => {
            draft.wait(Waiting::TurnBlocked { next, by });
        }
        _ if !is_back(draft, member) => draft.wait(Waiting::Rejoin(member)),
        _ => {
            if let Some((trouble, until)) = app_in_trouble(draft, member) {
                draft.wait(Waiting::App(member, trouble, until));
            }
        }
    }
    let mut left = outdated(draft.cluster, draft.observed);
    left.retain(|other| *other != member);
    if !left.is_empty() {
        draft.wait(Waiting::Turns(left));
    }
}

fn restart(draft: &mut Draft<'_>, member: MemberId) {
    let pod = draft.observed.pod_of(member);
    let Some((pod, due)) = pod.and_then(|pod| Some((pod, draft.wanted.restart(pod)?))) else {
        return;
    };
    if ends_volume(draft, member, due) {
        return draft.wait(Waiting::VolumesGoing(vec![member]));
    }
    let voters = draft.voters();
    if voters.len() > 1 && due != Due::App {
        if !budget::is_closed(draft) {
            return draft.step(Job::Rollout(RolloutStep::CloseBudget(member)));
        }
        if let Some(leader) = draft.leader.filter(|leader| leader.id == member) {
            draft.step(Job::Rollout(RolloutStep::HandOver(member)));
            return transfer(draft, &leader, &voters);
        }
    }
    draft.step(Job::Rollout(RolloutStep::Restart(member)));
    draft.act(renew(draft, pod, due, Cost::Vote { of: voters }));
}
