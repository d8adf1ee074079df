//! Moves voters that share a node apart, because the loss of one node must not take two voters.
//!
//! One of them is replaced by a new member, as a lost voter would be, while a node without any of the
//! cluster's pods is known. The scheduler chooses the new member's node. A move is never urgent. It begins
//! only when nothing else is to be done and all voters have been well for a while, so that nodes which are
//! drained one after the other cause one move and not many.
//!
//! A move is undone for anything more urgent, and if the new member is no better placed. The second case is
//! followed by a pause, so that a node which only looks free costs one attempt a day.

use std::collections::BTreeMap;

use crds::MemberId;
use crds::TaskStoreClusterStatus;
use crds::status::Operation;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::jobs::change::{Change, without};
use crate::jobs::draft::Draft;
use crate::jobs::wanted::outdated;
use crate::world::Leader;

const PAUSE: SignedDuration = SignedDuration::from_hours(24);

/// Begins a move if no other operation has begun.
pub fn plan(draft: &mut Draft<'_>) {
    let leader = draft.leader.filter(|_| draft.identity.initialized);
    let (Some(leader), Some(_)) = (leader, &draft.observed.free_node) else {
        return;
    };
    if draft.operation().is_some() || !is_all_well(draft, &leader) {
        return;
    }
    let Some(victim) = most_crowded(draft, &leader) else {
        return;
    };
    let not_before =
        spread_paused_until(&draft.plan.progress).max(well_for_long_at(draft, &leader));
    if not_before.is_none_or(|at| draft.has_come(at)) {
        draft.replace(victim);
    }
}

/// Whether a Replace moves a voter that is well. Only replacements of lost voters are counted in status.
fn is_move(draft: &Draft<'_>, operation: &Operation) -> bool {
    let counted = &draft.plan.progress.replacements;
    !counted.contains(&operation.started_at)
}

/// Returns when the pause after the last failed move ends.
pub fn spread_paused_until(progress: &TaskStoreClusterStatus) -> Option<Timestamp> {
    let failed_at = progress.spread_failed_at.as_ref()?.0;
    failed_at.checked_add(PAUSE).ok()
}

fn is_all_well(draft: &Draft<'_>, leader: &Leader<'_>) -> bool {
    let membership = &leader.raft.membership;
    let is_well = |voter: &MemberId| {
        leader.is_caught_up(*voter)
            && draft.loss(leader, *voter).is_none()
            && draft.observed.is_ready(*voter)
    };
    !draft.is_changing()
        && membership.voters.len() == draft.replicas()
        && membership.voters.iter().all(is_well)
        && outdated(draft.cluster, draft.observed).is_empty()
}

/// Returns when all voters will have been well for long enough: as long as a voter must be lost to be
/// replaced.
fn well_for_long_at(draft: &Draft<'_>, leader: &Leader<'_>) -> Option<Timestamp> {
    let members = draft.recorded.members.iter();
    let voters = members.filter(|known| leader.raft.membership.voters.contains(&known.id));
    let since = voters.filter_map(|known| Some(draft.due(known.id, known.since.as_ref()?.0)));
    since.max()
}

/// Returns the youngest voter on the node that has the most voters, but never the leader. None if no voters
/// share a node.
fn most_crowded(draft: &Draft<'_>, leader: &Leader<'_>) -> Option<MemberId> {
    let mut by_node: BTreeMap<&str, Vec<MemberId>> = BTreeMap::new();
    for voter in &leader.raft.membership.voters {
        if let Some(node) = node_of(draft, *voter) {
            by_node.entry(node).or_default().push(*voter);
        }
    }
    let crowd = by_node.into_values().max_by_key(Vec::len)?;
    let others = crowd.iter().filter(|voter| **voter != leader.id);
    others.max().copied().filter(|_| crowd.len() > 1)
}

fn node_of<'a>(draft: &Draft<'a>, member: MemberId) -> Option<&'a str> {
    draft.observed.pod_of(member)?.node.as_deref()
}

/// Whether a voter that is well is still to be replaced by the new member.
pub fn goes_on(draft: &mut Draft<'_>, change: &Change<'_>, victim: MemberId) -> bool {
    is_move(draft, change.operation)
        && is_better_off(draft, change)
        && !is_outranked(draft, &change.leader, victim)
}

/// Whether the new member joins in time, and on a node without another voter.
fn is_better_off(draft: &Draft<'_>, change: &Change<'_>) -> bool {
    let membership = &change.leader.raft.membership;
    let others = without(&membership.voters, change.old);
    change.new.iter().all(|new| {
        let node = node_of(draft, *new);
        let is_alone = others.iter().all(|other| node_of(draft, *other) != node);
        (node.is_none() || is_alone) && (membership.contains(*new) || !draft.is_overdue())
    })
}

/// Whether another size is wanted, or another voter must be replaced.
fn is_outranked(draft: &mut Draft<'_>, leader: &Leader<'_>, victim: MemberId) -> bool {
    let voters = &leader.raft.membership.voters;
    let mut others = voters.iter().filter(|voter| **voter != victim);
    draft.replicas() != voters.len() || others.any(|other| draft.is_lost_for_good(leader, *other))
}

/// Records that a move has failed. A move that was undone for something more urgent has not.
pub fn note_end(draft: &mut Draft<'_>, change: &Change<'_>) {
    let victim = change.operation.replaces;
    let victim = victim.filter(|_| is_move(draft, change.operation));
    if victim.is_some_and(|victim| !is_outranked(draft, &change.leader, victim)) {
        draft.plan.progress.spread_failed_at = Some(Time(draft.now));
    }
}
