//! Replaces a lost voter with a new member, which has a new id and its own volume.
//!
//! Raft decides who is lost, not the kubelet. The pod of a dead node stays Terminating: its deletion is never
//! forced, and nothing waits for it. A member that returns before the joint change stays a voter. Replacements
//! are limited: they begin after `spec.replacement.after`, one at a time and at most
//! `spec.replacement.maxPerHour` an hour, and they never leave less than a quorum.

pub mod spread;

use crds::MemberId;
use crds::job::{Job, JoinStep};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::jobs::change::{Change, is_gone};
use crate::jobs::draft::Draft;
use crate::jobs::scale::joining::Joining;
use crate::jobs::waiting::Waiting;
use crate::world::Leader;

const HOUR: SignedDuration = SignedDuration::from_hours(1);

/// Returns the lost voter that is replaced now, or what a replacement waits for. None if there is nothing to tell.
fn verdict(draft: &mut Draft<'_>, leader: &Leader<'_>) -> Option<Result<MemberId, Waiting>> {
    let lost = leader.voters().iter();
    let lost = lost.filter_map(|voter| Some((*voter, draft.lost_since(leader, *voter)?)));
    let mut lost: Vec<(MemberId, Timestamp)> = lost.collect();
    // Voters that the leader does not reach come first, because they no longer vote.
    lost.sort_by_key(|(member, since)| (leader.is_alive(*member), *since, *member));
    let (first, _) = *lost.first()?;
    if leader.voters().len() == 1 {
        return Some(Err(Waiting::NothingToReplaceFrom(first)));
    }
    let due = lost.iter().map(|(it, since)| (draft.due(*it, *since), *it));
    let (due, later): (Vec<_>, Vec<_>) = due.partition(|(at, _)| *at <= draft.now);
    let Some((_, member)) = due.into_iter().find(|(_, it)| may_go(leader, *it)) else {
        // Lost voters that are due and still vote stay until every other voter is alive. `budget` reports that wait.
        let (at, member) = later.into_iter().min()?;
        draft.wake_at(at);
        return Some(Err(Waiting::ReplacementPause { member, at }));
    };
    let max = draft.cluster.spec.replacement.max_per_hour;
    Some(match limited_until(draft) {
        Some(at) if !draft.has_come(at) => Err(Waiting::ReplacementLimit { member, max, at }),
        _ => Ok(member),
    })
}

/// Begins the replacement of the voter that needs it most.
pub fn begin(draft: &mut Draft<'_>, leader: &Leader<'_>) {
    let Some(Ok(victim)) = verdict(draft, leader) else {
        return;
    };
    draft.begin(Job::Replace(victim, JoinStep::Reserve));
    let now = draft.now;
    let begun = &mut draft.plan.progress.replacements;
    begun.retain(|at| at.0.checked_add(HOUR).is_ok_and(|over| over > now));
    begun.push(Time(now));
}

/// Reports what a replacement waits for. This runs after the phases whose waits end sooner, so that those come
/// first.
pub fn explain(draft: &mut Draft<'_>, leader: &Leader<'_>) {
    if let Some(Err(waiting)) = verdict(draft, leader) {
        draft.wait(waiting);
    }
}

/// Reports that the only voter cannot be replaced, when there is no leader. No leader will ever report its
/// loss, because only this voter can lead.
pub fn explain_alone(draft: &mut Draft<'_>) {
    if let Some(known) = &draft.plan.progress.membership
        && let [&only] = Vec::from_iter(&known.voters)[..]
        && !known.is_joint()
    {
        draft.wait(Waiting::NothingToReplaceFrom(only));
    }
}

/// Whether a lost voter may be removed now. If it still votes, all others must be alive, so that its removal
/// never costs the quorum.
fn may_go(leader: &Leader<'_>, victim: MemberId) -> bool {
    !leader.is_alive(victim) || leader.voters().iter().all(|voter| leader.is_alive(*voter))
}

/// Returns when the hourly limit allows the next replacement. None if it is not reached.
fn limited_until(draft: &Draft<'_>) -> Option<Timestamp> {
    let max = usize::try_from(draft.cluster.spec.replacement.max_per_hour).unwrap_or(1);
    let mut latest_first = draft.plan.progress.replacements.iter().rev();
    latest_first.nth(max.max(1) - 1)?.0.checked_add(HOUR).ok()
}

/// Whether a replacement is done, or is unwanted and has left nothing to undo.
pub fn is_over(draft: &mut Draft<'_>, leader: Leader<'_>, old: MemberId, step: &JoinStep) -> bool {
    let joining = Joining::new(leader, step, std::slice::from_ref(&old));
    if joining.is_made() {
        return is_gone(draft, old) && draft.observed.credentials.withdrawn.contains(&old);
    }
    let is_undone = is_unwanted(draft, &joining, old) && joining.never_joined();
    if is_undone {
        spread::note_end(draft, &leader, old);
    }
    is_undone
}

/// Whether a replacement is unwanted. The old member may be well and need not move, or may have left already.
/// Fewer members may be wanted, and a scale-in removes the old one first. Or the new member has failed.
fn is_unwanted(draft: &mut Draft<'_>, joining: &Joining<'_>, old: MemberId) -> bool {
    let change @ Change { leader, .. } = &joining.change;
    let is_due = leader.voters().contains(&old)
        && (draft.loss(leader, old).is_some() || spread::goes_on(draft, change, old));
    !is_due || draft.replicas() < leader.voters().len() || joining.has_failed(draft)
}

/// Takes the next step of a replacement. `retirement` sees to the volume and the pod of the old member. A lost member
/// may have neither, so its certificate is deleted here.
pub fn advance(draft: &mut Draft<'_>, leader: Leader<'_>, old: MemberId, step: &JoinStep) {
    let joining = Joining::new(leader, step, std::slice::from_ref(&old));
    let next = if joining.is_made() {
        if is_gone(draft, old) {
            draft.withdraw_certificate(old);
        }
        JoinStep::Retire(step.members().to_vec())
    } else {
        let is_unwanted = is_unwanted(draft, &joining, old);
        joining.advance(draft, is_unwanted)
    };
    draft.step(Job::Replace(old, next));
}
