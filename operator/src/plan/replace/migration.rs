//! Migrates voters to the storage class and the nodes that the spec asks for, by replacing them one at a time.
//!
//! A volume cannot change its class, and may be tied to its node or zone. The old member serves until its replacement
//! has caught up, so a class or selector that cannot work only leaves the new pod Pending. That member is rolled back
//! when the spec is corrected, or when scaling or a lost voter takes priority.
//!
//! Autoscaling uses the same replacement for a voter that cannot grow in place.
//!
//! Progress is derived from the PVCs and pods. Migrations do not count against `spec.replacement.maxPerHour`.

use crds::MemberId;

use crate::plan::autoscaling::growth;
use crate::plan::draft::Draft;
use crate::plan::waiting::Waiting;
use crate::world::Leader;

/// Returns the voters that have yet to be migrated.
pub fn pending(draft: &Draft<'_>) -> Vec<MemberId> {
    draft.voters_with(|it| it.is_misplaced())
}

/// Returns which of these voters to replace now, or what blocks that. Unhealthy voters go first, and the leader last.
pub fn next(
    draft: &mut Draft<'_>,
    leader: &Leader<'_>,
    pending: Vec<MemberId>,
) -> Option<Result<MemberId, Waiting>> {
    let order = |it| {
        (
            leader.is_alive(it),
            leader.is_caught_up(it),
            it == leader.id,
        )
    };
    let next = pending.into_iter().min_by_key(|it| order(*it))?;
    let mut by = Vec::from_iter(leader.voters().iter().copied());
    by.retain(|voter| {
        draft.cluster.spec.fenced.contains(voter)
            || (leader.is_alive(next) && !leader.is_alive(*voter))
            || (*voter != next && draft.is_due_for_replacement(*voter))
    });
    let free = by.is_empty().then_some(next);
    Some(free.ok_or(Waiting::MigrationBlocked { next, by }))
}

/// Reports what is left of a migration, or why it cannot continue.
pub fn explain(draft: &mut Draft<'_>, is_running: bool) {
    let mut members = pending(draft);
    let Some(leader) = draft.leader else {
        members.retain(|it| draft.observed.is_unschedulable(*it) && draft.remedies(*it).needs_node);
        if !members.is_empty() {
            draft.wait(Waiting::Stranded(members));
        }
        return;
    };
    if members.is_empty() {
        members = growth::pending(draft);
    } else if is_running {
        let class = draft.desired.class.map(str::to_owned);
        let class = class.filter(|_| members.iter().any(|it| draft.remedies(*it).needs_class));
        return draft.wait(Waiting::Migration { members, class });
    }
    if draft.operation().is_none()
        && let Some(Err(blocked)) = next(draft, &leader, members)
    {
        draft.wait(blocked);
    }
}
