//! Rebalances voters that share a node, or hold a quorum in one zone, so that one failure cannot take the store down.
//!
//! When a free node is known, one of the voters is replaced as if it were lost, and the scheduler places the new
//! member. A move has the lowest priority and starts only after all voters have been healthy for a while, so that a
//! rolling node drain causes one move instead of many.
//!
//! A move is rolled back if something more urgent comes up, or if the new member is placed no better. The latter starts
//! a cooldown, so a node that only looks free costs one attempt a day.

use std::collections::BTreeMap;

use crds::{MemberId, TaskStoreClusterStatus};
use jiff::{SignedDuration, Timestamp};

use super::zones::{self, ZoneSkew};
use crate::plan::change::Change;
use crate::plan::draft::Draft;
use crate::plan::pod_diff::outdated;
use crate::world::Leader;

const COOLDOWN: SignedDuration = SignedDuration::from_hours(24);

/// Returns the voter to move now.
pub fn next(draft: &mut Draft<'_>, leader: &Leader<'_>) -> Option<MemberId> {
    let victim = most_crowded(draft, leader).or_else(|| in_skewed_zone(draft, leader))?;
    let victim = are_all_healthy(draft, leader).then_some(victim);
    let not_before = spread_paused_until(&draft.plan.progress).max(stable_at(draft, leader));
    victim.filter(|_| not_before.is_none_or(|at| draft.is_due_at(at)))
}

/// Returns the end of the cooldown after a failed move.
pub fn spread_paused_until(progress: &TaskStoreClusterStatus) -> Option<Timestamp> {
    let failed_at = progress.spread_failed_at.as_ref()?.0;
    failed_at.checked_add(COOLDOWN).ok()
}

fn are_all_healthy(draft: &Draft<'_>, leader: &Leader<'_>) -> bool {
    let is_healthy = |voter: &MemberId| {
        let health = draft.plan.health.member(*voter);
        health.is_healthy() && !health.is_lost() && draft.observed.is_ready(*voter)
    };
    !draft.is_changing()
        && leader.voters().len() == draft.replicas()
        && leader.voters().iter().all(is_healthy)
        && outdated(draft.cluster, draft.observed, draft.now).is_empty()
}

/// Returns when all voters will have been healthy for `spec.replacement.after`.
fn stable_at(draft: &Draft<'_>, leader: &Leader<'_>) -> Option<Timestamp> {
    let members = draft.recorded.members.iter();
    let voters = members.filter(|known| leader.voters().contains(&known.id));
    let since = voters.filter_map(|known| Some(draft.due(known.id, known.since.as_ref()?.0)));
    since.max()
}

/// Returns the youngest voter on the node that has the most voters, but never the leader. None if no voters
/// share a node, or no other node is free.
fn most_crowded(draft: &Draft<'_>, leader: &Leader<'_>) -> Option<MemberId> {
    draft.observed.free_node.as_ref()?;
    let mut by_node: BTreeMap<&String, Vec<MemberId>> = BTreeMap::new();
    for voter in leader.voters() {
        if let Some(node) = draft.observed.node_of(*voter) {
            by_node.entry(node).or_default().push(*voter);
        }
    }
    let crowd = by_node.into_values().max_by_key(Vec::len)?;
    let others = crowd.iter().filter(|voter| **voter != leader.id);
    others.max().copied().filter(|_| crowd.len() > 1)
}

/// Returns the youngest voter that may leave a zone with a quorum, and the leader only if no other may.
fn in_skewed_zone(draft: &Draft<'_>, leader: &Leader<'_>) -> Option<MemberId> {
    let movable = ZoneSkew::of(draft.observed, &draft.plan.progress)?.movable(draft.observed);
    movable.into_iter().max_by_key(|it| (*it != leader.id, *it))
}

/// Whether the new member joins in time, and on a node without another voter. If the old one has such a node too, the
/// new one also needs a better zone.
pub fn is_better_placed(draft: &Draft<'_>, change: &Change<'_>, old: MemberId) -> bool {
    let (observed, membership) = (draft.observed, &change.leader.raft.membership);
    let is_alone = |member| {
        let mut others = membership.voters.iter().filter(|it| **it != old);
        others.all(|other| observed.node_of(*other) != observed.node_of(member))
    };
    let needs_zone = observed.has_zones && is_alone(old);
    change.new.iter().all(|new| {
        let is_better = is_alone(*new)
            && (!needs_zone
                || zones::is_better(observed, draft.recorded, &membership.voters, old, *new));
        (observed.node_of(*new).is_none() || is_better)
            && (membership.contains(*new) || !draft.is_overdue())
    })
}
