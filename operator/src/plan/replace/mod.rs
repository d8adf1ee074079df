//! Replaces a voter with a new member that has a new ID and its own volume.
//!
//! Raft decides who is lost, not the kubelet. The pod on a dead node stays Terminating: it is never force-deleted, and
//! nothing waits for it. A member that returns before the joint change remains a voter. Replacements start after
//! `spec.replacement.after`, run one at a time, are limited by `spec.replacement.maxPerHour`, and never break the
//! quorum. None starts or continues while the store cannot commit.

mod migration;
pub mod spread;
pub mod zones;

use crds::MemberId;
use crds::job::{Job, JoinStep};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::plan::autoscaling::growth;
use crate::plan::change::{Change, is_gone};
use crate::plan::draft::Draft;
use crate::plan::loss::Verdict;
use crate::plan::scale::joining::Joining;
use crate::plan::waiting::Waiting;
use crate::world::Leader;

const HOUR: SignedDuration = SignedDuration::from_hours(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    Loss,
    /// The spec asks for another storage class or other nodes.
    Placement,
    /// Autoscaling cannot grow the member in place.
    Growth,
    /// The member shares its node with another voter, or its zone holds a quorum.
    Spread,
}

/// Returns the cause of the running replacement, as `begin` has recorded it.
pub fn cause(draft: &Draft<'_>) -> Option<Cause> {
    let (operation, counted) = (draft.operation()?, &draft.plan.progress.replacements);
    matches!(operation.job, Job::Replace(..)).then(|| match operation {
        it if it.is_growth => Cause::Growth,
        it if it.is_migration => Cause::Placement,
        it if counted.contains(&it.started_at) => Cause::Loss,
        _ => Cause::Spread,
    })
}

/// Returns the lost voter to replace now, or what its replacement waits for. `None` if there is nothing to report.
fn next_victim(draft: &mut Draft<'_>, leader: &Leader<'_>) -> Option<Result<MemberId, Waiting>> {
    let lost = leader.voters().iter();
    let lost =
        lost.filter_map(|voter| Some((*voter, draft.plan.health.member(*voter).lost_since()?)));
    let mut lost: Vec<(MemberId, Timestamp)> = lost.collect();
    // Unreachable voters come first, because they no longer vote.
    lost.sort_by_key(|(member, since)| (leader.is_alive(*member), *since, *member));
    let (first, _) = *lost.first()?;
    if leader.voters().len() == 1 {
        return Some(Err(Waiting::NothingToReplaceFrom(first)));
    }
    let due = lost.iter().map(|(it, since)| (draft.due(*it, *since), *it));
    let (due, later): (Vec<_>, Vec<_>) = due.partition(|(at, _)| *at <= draft.now);
    let Some((_, member)) = due.into_iter().find(|(_, it)| may_remove(leader, *it)) else {
        // A lost voter that still votes stays until all others are alive. `budget` reports that wait.
        let (at, member) = later.into_iter().min()?;
        draft.wake_at(at);
        return Some(Err(Waiting::ReplacementPause { member, at }));
    };
    let max = draft.cluster.spec.replacement.max_per_hour;
    let recent = draft.plan.progress.replacements.iter();
    let needed = recent.filter(|at| at.0 > draft.now - HOUR).count() + 1;
    Some(match limited_until(draft, leader, member) {
        Some(at) if !draft.is_due_at(at) => Err(Waiting::ReplacementLimit {
            member,
            max,
            needed,
            at,
        }),
        _ => Ok(member),
    })
}

/// Whether a lost voter would be replaced now, if no operation ran.
pub fn is_due(draft: &mut Draft<'_>, leader: &Leader<'_>) -> bool {
    matches!(next_victim(draft, leader), Some(Ok(_)))
}

/// Starts to replace a voter for this cause, if one is due and no operation runs.
pub fn begin(draft: &mut Draft<'_>, cause: Cause) {
    let may_begin = draft.operation().is_none() && draft.plan.health.can_commit();
    let Some(leader) = draft.serving().filter(|_| may_begin) else {
        return;
    };
    let victim = match cause {
        Cause::Loss => next_victim(draft, &leader),
        Cause::Placement => migration::next(draft, &leader, migration::pending(draft)),
        Cause::Growth => migration::next(draft, &leader, growth::pending(draft)),
        Cause::Spread => spread::next(draft, &leader).map(Ok),
    };
    let Some(Ok(victim)) = victim else { return };
    draft.begin(Job::Replace(victim, JoinStep::Reserve));
    let (progress, now) = (&mut draft.plan.progress, draft.now);
    if let Some(operation) = &mut progress.operation {
        operation.is_migration = matches!(cause, Cause::Placement | Cause::Growth);
        operation.is_growth = cause == Cause::Growth;
    }
    if cause == Cause::Loss {
        progress.replacements.retain(|at| at.0 > now - HOUR);
        progress.replacements.push(Time(now));
    }
}

pub fn explain_migration(draft: &mut Draft<'_>) {
    if cause(draft) == Some(Cause::Growth) {
        growth::explain(draft);
    }
    migration::explain(draft, cause(draft) == Some(Cause::Placement));
}

/// Reports what a replacement waits for. Runs late, so that shorter waits are listed first.
pub fn explain(draft: &mut Draft<'_>, leader: &Leader<'_>) {
    if !draft.plan.health.can_commit() {
        draft.wait(Waiting::ReplacementsHeld);
    } else if let Some(Err(waiting)) = next_victim(draft, leader) {
        draft.wait(waiting);
    }
}

/// Reports that a sole voter cannot be replaced. Its loss also removes the only leader that could report it.
pub fn explain_alone(draft: &mut Draft<'_>) {
    if let Some(known) = &draft.plan.progress.membership
        && let [&only] = Vec::from_iter(&known.voters)[..]
        && !known.is_joint()
        // These start their only voter themselves.
        && !matches!(draft.job(), Some(Job::Restore(_) | Job::RestoreInPlace(_) | Job::Recover(_) | Job::RecoverClaims(_)))
    {
        draft.wait(Waiting::NothingToReplaceFrom(only));
    }
}

/// A voter that still votes is removed only while all others are alive, so that this never costs the quorum.
fn may_remove(leader: &Leader<'_>, victim: MemberId) -> bool {
    !leader.is_alive(victim) || leader.voters().iter().all(|voter| leader.is_alive(*voter))
}

/// Returns when the hourly limit allows this member's replacement. None if it is not reached.
///
/// `onDrain: Replace` must get through a drain of every node. It still has a limit, because an autoscaler could
/// otherwise create retained volumes without end.
fn limited_until(draft: &Draft<'_>, leader: &Leader<'_>, member: MemberId) -> Option<Timestamp> {
    let progress = &draft.plan.progress;
    let node = draft.known(member).and_then(|it| it.node.as_ref());
    let is_cordoned = node.is_some_and(|it| draft.observed.draining_nodes.contains(it));
    let least = match draft.is_drained(member) && is_cordoned && !progress.last_replacement_failed {
        true => leader.voters().len(),
        false => 1,
    };
    let max = usize::try_from(draft.cluster.spec.replacement.max_per_hour).unwrap_or(1);
    let blocking = progress.replacements.iter().nth_back(max.max(least) - 1)?;
    blocking.0.checked_add(HOUR).ok()
}

/// Whether a replacement has completed or has been fully rolled back. Records what that means for the next one.
pub fn is_over(draft: &mut Draft<'_>, leader: Leader<'_>, old: MemberId, step: &JoinStep) -> bool {
    let joining = Joining::new(leader, step, std::slice::from_ref(&old));
    if joining.is_done() {
        draft.plan.progress.last_replacement_failed = false;
        return is_gone(draft, old) && draft.observed.credentials.withdrawn.contains(&old);
    }
    let is_undone = is_cancelled(draft, &joining, old) && joining.never_joined();
    match cause(draft).filter(|_| is_undone) {
        // It has created no volume, so it does not count.
        Some(Cause::Loss) if *step == JoinStep::Reserve => {
            _ = draft.plan.progress.replacements.pop()
        }
        Some(Cause::Loss) => draft.plan.progress.last_replacement_failed = true,
        Some(Cause::Spread) if !is_preempted(draft, &leader, old) => {
            draft.plan.progress.spread_failed_at = Some(Time(draft.now));
        }
        _ => {}
    }
    is_undone
}

/// Whether to roll back: the old member can stay or has already left, a scale-in will remove it anyway, or the new
/// member has failed.
fn is_cancelled(draft: &mut Draft<'_>, joining: &Joining<'_>, old: MemberId) -> bool {
    let change @ Change { leader, .. } = &joining.change;
    // The successor of a sole voter is promoted before that voter is removed, and from then on there is no way back.
    if change.new.iter().any(|new| leader.voters().contains(new)) {
        return false;
    }
    let verdict = draft.plan.health.member(old).verdict;
    let is_lost = verdict == Verdict::Lost;
    let is_misplaced = |it: &MemberId| draft.remedies(*it).is_misplaced();
    let (must_move, is_futile) = (is_misplaced(&old), change.new.iter().any(is_misplaced));
    let has_turn = |draft: &mut Draft<'_>| !is_preempted(draft, leader, old);
    let cause = cause(draft).filter(|_| leader.voters().contains(&old));
    let is_due = cause.is_some_and(|cause| match cause {
        // Once a member is reserved, starting over would count against the hourly limit again.
        Cause::Loss => is_lost || verdict == Verdict::Unconfirmed && !change.new.is_empty(),
        Cause::Placement => must_move && !is_futile && has_turn(draft),
        Cause::Growth => {
            growth::should_continue(draft, change, old) && !is_futile && has_turn(draft)
        }
        Cause::Spread => is_lost || spread::is_better_placed(draft, change, old) && has_turn(draft),
    });
    !is_due || draft.replicas() < leader.voters().len() || joining.has_failed(draft)
}

/// Whether scaling or another voter's replacement takes priority over that of a healthy voter.
fn is_preempted(draft: &mut Draft<'_>, leader: &Leader<'_>, victim: MemberId) -> bool {
    let mut others = leader.voters().iter().filter(|voter| **voter != victim);
    draft.replicas() != leader.voters().len()
        || others.any(|other| draft.is_due_for_replacement(*other))
}

/// `retirement` handles the old member's PVC and pod. A lost member may have neither, so its certificate is deleted
/// here.
pub fn advance(draft: &mut Draft<'_>, leader: Leader<'_>, old: MemberId, step: &JoinStep) {
    let joining = Joining::new(leader, step, std::slice::from_ref(&old));
    let next = if joining.is_done() {
        if is_gone(draft, old) {
            draft.delete_certificate(old);
        }
        JoinStep::Retire(step.members().to_vec())
    } else if !draft.plan.health.can_commit() {
        return draft.wait(Waiting::ReplacementsHeld);
    } else {
        let is_cancelled = is_cancelled(draft, &joining, old);
        joining.advance(draft, is_cancelled)
    };
    draft.step(Job::Replace(old, next));
}
