//! Rolling change: a changed image or pod setting reaches running members, one at a time.
//!
//! The pods alone show how far a rollout has come. A pod is due when its image is not the named one, when it was made
//! for an earlier `restartedAt`, or when its hash differs from what the revision of its own renderer gives for the
//! current spec. So a newer operator alone restarts no member. The member whose turn it is is recorded before its pod
//! changes.
//!
//! Members that are not Ready come first, then those behind, then followers, the leader last and after a hand-over. A
//! member that serves goes down only while all other voters are alive, caught up and Ready, so a bad image stops at the
//! first. Replacing a pod that does not run does no harm, so `correct` does it at once, also in the middle of another
//! operation. So a wrong spec can always be corrected.
//!
//! A scale and the replacement of a lost voter go first: they begin as soon as the member whose turn it is has
//! come back, or is itself lost for good.
//!
//! Containers of the user's beside a member take another image without it, and in turns as well. The next turn
//! waits until they are Ready, so that a bad one stops at the first too; but only as long as an operation may
//! take, because what is wrong with them may have nothing to do with the change. Nothing else waits for them.

use std::collections::BTreeSet;

use crds::MemberId;
use crds::job::{Job, RolloutStep};
use jiff::Timestamp;

use crate::actions::Cost;
use crate::jobs::care::correct::{ends_volume, is_idle, renew};
use crate::jobs::change::transfer;
use crate::jobs::draft::Draft;
use crate::jobs::roster::Seat;
use crate::jobs::waiting::Waiting;
use crate::jobs::wanted::{Due, outdated};
use crate::jobs::{budget, membership};
use crate::world::{Life, Pod, VolumeState, quorum};

/// Starts, continues or ends a rollout. Status names the member whose turn it is before its pod changes.
pub fn plan(draft: &mut Draft<'_>) {
    if !draft.identity.initialized {
        return;
    }
    if let Some(member) = current(draft) {
        return review(draft, member);
    }
    // Half-done changes of the members come before a rollout.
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

/// Returns the member whose turn it is, if a rollout is in flight.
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
            // The rollout goes on as the same operation, with the time that one turn may take.
            draft.step(Job::Rollout(RolloutStep::CloseBudget(next)));
            draft.renew_deadline();
        }
        Turn::Blocked { .. } if is_due => {}
        // The recorded member has had its turn. Other members may block the next one.
        Turn::Nobody | Turn::Blocked { .. } if is_settled => draft.finish(),
        Turn::Nobody | Turn::Blocked { .. } => {
            draft.step(Job::Rollout(RolloutStep::Rejoin(member)))
        }
    }
}

/// Whether the member is replaced: its pod may run, but its leader has not heard from it for too long. A member whose
/// container or pod cannot start waits for a corrected spec instead.
fn is_lost_for_good(draft: &mut Draft<'_>, member: MemberId) -> bool {
    let pod = draft.observed.pod_of(member);
    let may_run = pod.is_some_and(|pod| pod.runs() || pod.life == Life::Deleting);
    let leader = draft.leader.filter(|_| may_run);
    leader.is_some_and(|leader| draft.is_lost_for_good(&leader, member))
}

/// A rollout waits for a scale, because new members are made from the spec as it is and those that leave need not be
/// changed; and for the replacement of a lost voter, which would block every further turn.
fn gives_way(draft: &mut Draft<'_>) -> bool {
    let rollout = draft.plan.progress.operation.take();
    membership::plan(draft);
    let gives_way = draft.operation().is_some();
    if !gives_way {
        draft.plan.progress.operation = rollout;
    }
    gives_way
}

/// Whether the member serves again, or never can with what it has. Replacing such a member is another job.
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

/// Returns which trouble of the containers around this member the next turn waits for, and until when.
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
    /// The next member, and those that must be well first. `by` is empty if a leader is missing.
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
        // All members run, and a majority follows no leader: the pods that are not Ready may be broken.
        let is_up = |voter: MemberId| observed.pod_of(voter).is_some_and(Pod::is_up);
        let by: Vec<MemberId> = others.filter(|other| !is_up(*other)).collect();
        let leaderless = voters.iter().filter(|voter| is_leaderless(draft, **voter));
        let is_stuck = quorum::is_reached(leaderless.count(), voters.len());
        let is_free = by.is_empty() && is_stuck && !pod.ready && is_leaderless(draft, pod.member);
        return (!is_free).then_some(by);
    };
    // No restarted member would come back while a Secret that the spec names is useless.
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

/// Whether the member runs and reports that it follows no leader. A silent member does not count.
fn is_leaderless(draft: &Draft<'_>, member: MemberId) -> bool {
    let observed = draft.observed;
    let runs = observed.pod_of(member).is_some_and(Pod::runs);
    runs && observed.report_of(member).is_some_and(|report| {
        let raft = report.raft.as_ref();
        raft.is_none_or(|raft| raft.leader.is_none())
    })
}

/// Takes the next step with the member whose turn is recorded.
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
