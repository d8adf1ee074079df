//! Replaces a lost voter with a new member that has a new ID and its own volume.
//!
//! Raft decides who is lost, not the kubelet. The pod on a dead node stays Terminating: it is never force-deleted, and
//! nothing waits for it. A member that returns before the joint change remains a voter. Replacements start after
//! `spec.replacement.after`, run one at a time, are limited by `spec.replacement.maxPerHour`, and never break the
//! quorum.

pub mod migration;
mod priority;
pub mod spread;

use crds::MemberId;
use crds::job::{Job, JoinStep};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::plan::change::{Change, is_gone};
use crate::plan::draft::Draft;
use crate::plan::scale::joining::Joining;
use crate::plan::waiting::Waiting;
use crate::world::Leader;

const HOUR: SignedDuration = SignedDuration::from_hours(1);

/// Returns the voter to replace now, or what its replacement waits for. `None` if there is nothing to report.
fn next_victim(draft: &mut Draft<'_>, leader: &Leader<'_>) -> Option<Result<MemberId, Waiting>> {
    let lost = leader.voters().iter();
    let lost = lost.filter_map(|voter| Some((*voter, draft.lost_since(leader, *voter)?)));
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
    Some(match limited_until(draft) {
        Some(at) if !draft.is_due_at(at) => Err(Waiting::ReplacementLimit { member, max, at }),
        _ => Ok(member),
    })
}

/// Starts to replace a lost voter, or else to migrate one.
pub fn begin(draft: &mut Draft<'_>, leader: &Leader<'_>) {
    let Some(Ok(victim)) = next_victim(draft, leader) else {
        return migration::begin(draft, leader);
    };
    draft.begin(Job::Replace(victim, JoinStep::Reserve));
    let now = draft.now;
    let begun = &mut draft.plan.progress.replacements;
    begun.retain(|at| at.0.checked_add(HOUR).is_ok_and(|over| over > now));
    begun.push(Time(now));
}

/// Reports what a replacement waits for. Runs late, so that shorter waits are listed first.
pub fn explain(draft: &mut Draft<'_>, leader: &Leader<'_>) {
    if let Some(Err(waiting)) = next_victim(draft, leader) {
        draft.wait(waiting);
    }
}

/// Reports that a sole voter cannot be replaced. Its loss also removes the only leader that could report it.
pub fn explain_alone(draft: &mut Draft<'_>) {
    if let Some(known) = &draft.plan.progress.membership
        && let [&only] = Vec::from_iter(&known.voters)[..]
        && !known.is_joint()
    {
        draft.wait(Waiting::NothingToReplaceFrom(only));
    }
}

/// A voter that still votes is removed only while all others are alive, so that this never costs the quorum.
fn may_remove(leader: &Leader<'_>, victim: MemberId) -> bool {
    !leader.is_alive(victim) || leader.voters().iter().all(|voter| leader.is_alive(*voter))
}

/// Returns when the hourly limit allows the next replacement. None if it is not reached.
fn limited_until(draft: &Draft<'_>) -> Option<Timestamp> {
    let max = usize::try_from(draft.cluster.spec.replacement.max_per_hour).unwrap_or(1);
    let mut latest_first = draft.plan.progress.replacements.iter().rev();
    latest_first.nth(max.max(1) - 1)?.0.checked_add(HOUR).ok()
}

/// Whether a replacement has completed or has been fully rolled back.
pub fn is_over(draft: &mut Draft<'_>, leader: Leader<'_>, old: MemberId, step: &JoinStep) -> bool {
    let joining = Joining::new(leader, step, std::slice::from_ref(&old));
    if joining.is_done() {
        return is_gone(draft, old) && draft.observed.credentials.withdrawn.contains(&old);
    }
    let is_undone = is_cancelled(draft, &joining, old) && joining.never_joined();
    if is_undone {
        spread::record_end(draft, &leader, old);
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
    let is_due = leader.voters().contains(&old)
        && match draft.is_migrating() {
            true => migration::should_continue(draft, change, old),
            false => {
                draft.loss(leader, old).is_some() || spread::should_continue(draft, change, old)
            }
        };
    !is_due || draft.replicas() < leader.voters().len() || joining.has_failed(draft)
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
    } else {
        let is_cancelled = is_cancelled(draft, &joining, old);
        joining.advance(draft, is_cancelled)
    };
    draft.step(Job::Replace(old, next));
}
